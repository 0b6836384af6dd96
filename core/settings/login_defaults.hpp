#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// The role and default settings that a server gives to new connections of one user and database. A
/// connection keeps its role and its defaults until it ends, but follows the configuration files.
struct login_defaults {
    /// By name in lower case. Values are in the server's encoding.
    using settings = std::map<std::string, std::string>;

    std::string version;         ///< Changes with the catalog rows that a login reads.
    std::int64_t loaded_at = 0;  ///< When the configuration files were read, by the server's clock.
    /// The xmax of the query's snapshot. It shows which of two servers has newer defaults.
    std::uint64_t xmax = 0;
    std::string system;        ///< The system identifier, if the user may read it.
    std::uint32_t role = 0;    ///< The OID of the login role.
    std::string default_role;  ///< The OID of the "role" in `values`, if any.
    settings values;           ///< From ALTER ROLE and ALTER DATABASE.
    settings configured;       ///< From the configuration files, as far as they are known.
    settings built_in;         ///< The boot_val of each name in `values`, except custom ones.

    /// Returns a nonzero hash of the roles and `values`.
    std::uint64_t id() const;
    /// Keeps the configured values that `values` hide, from an earlier login at the same server.
    void inherit(const login_defaults& earlier);
};
using login_defaults_ptr = std::shared_ptr<const login_defaults>;

/// Describes how to give a new connection other defaults than the server's current ones.
struct restoration {
    std::string packet;  ///< The startup message, or empty if the session's own suffices.
    /// The reason why no startup message can restore the defaults, if any.
    std::string obstacle{};
    /// The parameter that is the obstacle, if a session may go on with its new value.
    std::string replaceable{};
    std::vector<std::string> restored{};  ///< The parameters that `packet` sets.
};

/// Adds the `wanted` values that differ from the `found` ones to the options of a startup message,
/// so that RESET leads back to them. `allows_empty`: allow_empty_custom_settings.
restoration restore_defaults(std::string_view packet, const login_defaults& wanted,
                             const login_defaults& found, bool allows_empty);

/// Describes the obstacle after a server has refused the packet of `attempt` with this message.
restoration refused_restoration(const restoration& attempt, std::string_view message);

/// Returns `wanted` with the default that `found` has for one parameter.
login_defaults_ptr with_default_of(const login_defaults& wanted, const login_defaults& found,
                                   const std::string& name);

}  // namespace pgtorii::core
