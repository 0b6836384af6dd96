#include "core/login/lockout.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

lockout::state lockout::note(const role_status& status, clock::time_point at)
{
    const bool is_same_role = status.oid != 0 && (oid_ == 0 || oid_ == status.oid);
    if (is_same_role && status.can_log_in && status.can_connect) {
        oid_ = status.oid;
        since_.reset();
        return state::none;
    }
    if (!needs_role_ && oid_ == 0) return state::none;
    if (!since_) since_ = at;
    if (is_same_role && at < *since_ + grace) return state::suspected;
    // Start over for later sessions, which must pass a new login. They have the pool's role, if its
    // OID is known.
    oid_ = login_oid_;
    since_.reset();
    return state::confirmed;
}

std::string describe_lockout(const role_login& login, const role_status& status)
{
    if (status.oid == 0 || (status.can_log_in && status.can_connect))
        return fmt::format("Role \"{}\" was dropped or renamed.", login.role);
    if (!status.can_log_in)
        return fmt::format("Role \"{}\" is not permitted to log in.", login.role);
    return fmt::format("Role \"{}\" does not have CONNECT privilege on database \"{}\".",
                       login.role, login.database);
}

}  // namespace pgtorii::core
