#include "core/login/lockout.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

TEST_CASE("A lockout is confirmed only if it lasts, or if the role is gone")
{
    using enum lockout::state;
    const role_status permitted{.oid = 7, .can_log_in = true, .can_connect = true};
    const role_status revoked{.oid = 7, .can_log_in = true};
    const auto at = [](int ms) { return clock::time_point{} + std::chrono::milliseconds{ms}; };
    const role_login login{"u", "d"};

    lockout brief{login};
    CHECK(brief.note(revoked, at(0)) == suspected);
    CHECK(brief.note(revoked, at(499)) == suspected);
    CHECK(brief.note(permitted, at(500)) == none);
    CHECK(brief.note(revoked, at(1500)) == suspected);
    CHECK(brief.note(revoked, at(2000)) == confirmed);
    CHECK(brief.note(permitted, at(3000)) == none);

    CHECK(lockout(login).note({}, at(0)) == confirmed);
    CHECK(lockout(login, 7).note(permitted, at(0)) == none);
    CHECK(lockout(login, 6).note(permitted, at(0)) == confirmed);

    lockout replaced_later{login, 7};
    CHECK(replaced_later.note(revoked, at(0)) == suspected);
    CHECK(replaced_later.note(revoked, at(500)) == confirmed);
    CHECK(replaced_later.note({.oid = 8, .can_log_in = true, .can_connect = true}, at(1500)) ==
          confirmed);

    lockout without_role{role_login{"u", ""}};
    CHECK(without_role.note({}, at(0)) == none);
    CHECK(without_role.note(permitted, at(1000)) == none);
    CHECK(without_role.note({}, at(2000)) == confirmed);
}

}  // namespace pgtorii::core
