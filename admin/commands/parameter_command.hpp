#pragma once

#include "admin/commands/running_site.hpp"

#include <span>
#include <string>

namespace pgtorii::admin::control {

/// Parses operands of the form NAME=VALUE, or NAME if there are no values. Throws bad_usage.
parameters::value_map parse_assignments(std::span<const std::string> operands, bool has_values);

/// `pgtorii set-parameter`. The functions throw parameter_error.
class parameter_command {
public:
    explicit parameter_command(const running_site& site) : site_(site) {}

    /// Tries the values on one server, records them, and stores them on the others. With
    /// `tries_restart`, the trial of a value that needs a restart includes one.
    runtime::awaitable<> set(parameters::value_map values, bool tries_restart);
    /// The servers keep their values.
    runtime::awaitable<> forget(parameters::value_map names);
    /// Returns the recorded parameters, each with the servers where it is not in effect.
    runtime::awaitable<json::array> list();

private:
    void require_safe_word(const std::string& name, const std::string& word) const;
    runtime::awaitable<> require_safe_number(parameters::server_session& primary, std::string name,
                                             std::string value) const;
    runtime::awaitable<> require_connections(parameters::server_session& primary,
                                             parameters::value_map values) const;
    runtime::awaitable<bool> validate(parameters::server_session& primary, std::string name,
                                      std::string value) const;
    runtime::awaitable<> distribute(parameters::server_session& primary) const;

    const running_site& site_;
};

/// Formats the result of parameter_command::list().
std::string parameters_text(const json::array& listed);

}  // namespace pgtorii::admin::control
