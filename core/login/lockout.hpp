#pragma once

#include "core/base/clock.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace pgtorii::core {

struct role_login {
    std::string role;
    std::string database;  ///< Empty if the client does not use the servers as this role.
    auto operator<=>(const role_login&) const = default;
};

/// The status of a role_login in the primary's catalog.
struct role_status {
    std::uint32_t oid = 0;  ///< Zero if no role has the name.
    bool can_log_in = false;
    bool can_connect = false;
    bool can_be_superuser = false;  ///< Directly, or by SET ROLE.
};

/// Decides from successive checks whether the sessions of a role must end. Has no I/O.
class lockout {
public:
    /// How long a lockout must last before sessions end. It lets a script revoke a privilege in one
    /// transaction and grant it in the next.
    static constexpr std::chrono::milliseconds grace{500};

    enum class state : std::uint8_t {
        none,
        suspected,  ///< New logins must ask a server. Check again after `grace`.
        confirmed,
    };

    /// `oid` is that of the role at login; zero takes it from the first check. A login without a
    /// database needs no role, so it can be locked out only after a check has found it permitted.
    explicit lockout(const role_login& login, std::uint32_t oid = 0)
        : needs_role_(!login.database.empty()),
          login_oid_(oid),
          oid_(oid)
    {
    }

    /// Takes the result of a check that began at `at`.
    state note(const role_status& status, clock::time_point at);

private:
    bool needs_role_;  // false if the user need not exist as a role
    std::uint32_t login_oid_;
    std::uint32_t oid_;                       // the expected role; zero if it is not known yet
    std::optional<clock::time_point> since_;  // when a check first found the role locked out
};

/// Returns the reason of a confirmed lockout, as the detail of a message.
std::string describe_lockout(const role_login& login, const role_status& status);

}  // namespace pgtorii::core
