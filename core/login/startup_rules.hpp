#pragma once

#include "config/parameters/settings.hpp"
#include "protocol/startup.hpp"

#include <string_view>

namespace pgtorii::core {

/// Returns a client's startup parameters for a defined name: without those in
/// ignore_startup_parameters, and with the settings of the definition that the client does not
/// give.
protocol::startup_parameters parameters_for_definition(const config::settings& settings,
                                                       protocol::startup_parameters given);

/// Adds a parameter in its place, unless there is one with this name.
void add_missing_parameter(protocol::startup_parameters& parameters, std::string_view name,
                           std::string_view value);

}  // namespace pgtorii::core
