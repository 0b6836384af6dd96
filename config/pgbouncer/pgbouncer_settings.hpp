#pragma once

#include "config/parameters/settings.hpp"
#include "config/text/problem.hpp"

#include <optional>
#include <string>
#include <vector>

/// The parameters under PgBouncer's names, for SHOW CONFIG and SET in the admin console.
namespace pgtorii::config {

struct pgbouncer_setting {
    std::string name;
    std::string value;         ///< In PgBouncer's units.
    std::string default_text;  ///< PgBouncer's default.
    bool is_changeable = false;
};

/// Returns the settings that correspond to one parameter each, sorted by name.
std::vector<pgbouncer_setting> pgbouncer_settings(const settings& values);

/// Returns why SET cannot change this setting, or nullopt.
std::optional<problem> check_changeable(const settings& values, const std::string& name);

/// Assigns the parameter of a setting that check_changeable() accepts for a pgpool.conf.
std::optional<problem> assign_pgbouncer_setting(settings& values, const std::string& name,
                                                const std::string& text);

}  // namespace pgtorii::config
