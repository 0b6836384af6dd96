#pragma once

#include "config/parameters/parameter.hpp"
#include "config/parameters/settings.hpp"
#include "config/text/problem.hpp"

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::config {

/// Makes the text of a new pgpool.conf, setting by setting. Its lines come in the order of the
/// parameter table.
class conf_writer {
public:
    /// Adds `name = value` with an optional trailing comment, replacing an earlier line for that
    /// name. If the value is invalid, returns the error and adds nothing.
    std::optional<problem> set(const std::string& name, const std::string& value,
                               std::string comment = {});

    /// Returns the settings that have been added so far.
    const settings& values() const { return values_; }
    std::string text() const;

private:
    std::string text_of(const section& part) const;

    settings values_;
    std::map<std::pair<std::size_t, const parameter*>, std::string> lines_;  // by index and row
};

}  // namespace pgtorii::config
