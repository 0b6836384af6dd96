#pragma once

#include "config/parameters/settings.hpp"
#include "protocol/startup.hpp"

#include <string>
#include <string_view>

namespace pgtorii::core {

/// The startup parameters of a client that SET can replace. They lead to two pools: the client's
/// own pool has them in its key, and the common pool does not.
struct startup_split {
    protocol::startup_parameters movable;
    /// The definition's values of these parameters, which the common pool has instead.
    protocol::startup_parameters overridden;

    /// Each converts the key of one pool to that of the other.
    std::string own_packet(std::string_view common) const;
    std::string common_packet(std::string_view own) const;
};

/// Changes a client's startup parameters for a defined name. It removes those in
/// ignore_startup_parameters, takes the movable ones out of `options`, and adds the settings of the
/// definition that the client does not give. The result is the key of the client's own pool.
startup_split apply_startup_rules(const config::settings& settings,
                                  protocol::startup_parameters& parameters);

/// Adds a parameter in its place, unless there is one with this name.
void add_missing_parameter(protocol::startup_parameters& parameters, std::string_view name,
                           std::string_view value);

}  // namespace pgtorii::core
