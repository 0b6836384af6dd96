#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// What a server gives to the new connections of one user and database. A connection keeps its role
/// and its defaults until it ends, but follows the configuration files.
struct login_defaults {
    /// By name in lower case. Values are in the server's encoding.
    using settings = std::map<std::string, std::string>;

    std::string version;         ///< Changes with the catalog rows that a login reads.
    std::int64_t loaded_at = 0;  ///< When the configuration files were read, by the server's clock.
    std::uint64_t xmax = 0;      ///< Of the snapshot that listed them. Orders those of two servers.
    std::string system;          ///< The system identifier, if the user may read it.
    std::uint32_t role = 0;      ///< The OID.
    std::string default_role;    ///< The OID of the "role" in `values`, if any.
    settings values;             ///< From ALTER ROLE and ALTER DATABASE.
    settings configured;         ///< From the configuration files, as far as they are known.
    settings built_in;           ///< For the names in `values`, except custom ones.

    /// Returns a hash of the roles and `values` that is not zero.
    std::uint64_t id() const;
    /// Keeps the configured values that `values` hide, from an earlier login at the same server.
    void inherit(const login_defaults& earlier);
};
using login_defaults_ptr = std::shared_ptr<const login_defaults>;

/// How a new connection gets other defaults than its server would give it.
struct restoration {
    std::string packet;      ///< The startup message, or empty if the session's own will do.
    std::string obstacle{};  ///< A sentence, if no startup message will do.
};

/// Adds the `wanted` values that differ from the `found` ones to the options of a startup message,
/// so that RESET leads back to them. `allows_empty`: allow_empty_custom_settings.
restoration restore_defaults(std::string_view packet, const login_defaults& wanted,
                             const login_defaults& found, bool allows_empty);

}  // namespace pgtorii::core
