#include "core/cluster/bound_sessions.hpp"

#include "ha/watchdog/peer_queries_io.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::bound_sessions_test {

using namespace std::chrono_literals;

session_facts session_pinned_by(std::string reason, session_activity activity)
{
    session_facts made;
    made.pid = 7;
    made.bound_node = 0;
    made.bound_by = std::move(reason);
    made.activity = activity;
    return made;
}

bound_session switchover_assessment(const session_facts& session,
                                    std::chrono::seconds idle_limit = 0s)
{
    return select_bound_sessions({&session, 1}, {.node = 0, .limit = 10s, .terminates = true},
                                 idle_limit)
        .at(0);
}

TEST_CASE("A transaction blocks a switchover when it is older than the time limit")
{
    auto session = session_pinned_by("a transaction", session_activity::idle_in_transaction);
    session.transaction_time = 9s;
    CHECK_FALSE(switchover_assessment(session).is_blocking);
    CHECK_FALSE(switchover_assessment(session).is_terminated);
    session.transaction_time = 60s;
    CHECK(switchover_assessment(session).is_blocking);
    CHECK(switchover_assessment(session).is_terminated);
    CHECK(switchover_assessment(session).reason == "a transaction that began 60 s ago");
}

TEST_CASE("Session state blocks a switchover unless the idle limit ends the session in time")
{
    auto session = session_pinned_by("LISTEN", session_activity::idle);
    CHECK(switchover_assessment(session).is_blocking);
    CHECK(switchover_assessment(session, 30s).is_blocking);
    CHECK_FALSE(switchover_assessment(session, 5s).is_blocking);
    CHECK_FALSE(switchover_assessment(session, -1s).is_blocking);
    CHECK(select_bound_sessions({&session, 1}, {.node = 1}, 0s).empty());
    session.activity = session_activity::serving;
    CHECK(switchover_assessment(session, -1s).is_blocking);
    CHECK_FALSE(switchover_assessment(session).is_terminated);
}

TEST_CASE("Only a session that stays pinned is still suspected of blocking a switchover")
{
    const bound_session first{.watchdog_node = 0, .pid = 1, .is_blocking = true};
    std::vector<bound_session> suspects{first, {.watchdog_node = 1, .pid = 1, .is_blocking = true}};
    const bound_session later[] = {{.watchdog_node = 0, .pid = 1}, {.pid = 2, .is_blocking = true}};
    keep_still_bound(suspects, later);
    CHECK(suspects == std::vector{first});

    suspects = {{.pid = 1, .age = 20ms}, {.pid = 2, .age = 20ms}};
    const bound_session transactions[] = {{.pid = 1, .age = 5ms}, {.pid = 2, .age = 70ms}};
    keep_still_bound(suspects, transactions);
    CHECK(suspects == std::vector{transactions[1]});
}

TEST_CASE("A page of sessions with any names fits into a watchdog message")
{
    const std::string name(10'000, '\xff');
    auto session = session_pinned_by(name, session_activity::idle);
    session.login_user = session.login_database = session.client_host = name;
    session.application_name = name;
    const std::vector page(bound_page_size, switchover_assessment(session));
    const auto text = encode_bound_page(page);
    CHECK(text.size() <= ha::peer_queries::bytes_max);
    CHECK(decode_bound_page(text) == page);

    const bound_query query{.node = 2, .limit = 5s, .terminates = true, .after_pid = 9};
    CHECK(decode_bound_query(encode_bound_query(query)) == query);
    for (const auto* const malformed : {"", "{}", "[[1]]", "[1", R"({"bound_to":"x"})"}) {
        CHECK_FALSE(decode_bound_page(malformed));
        CHECK_FALSE(decode_bound_query(malformed));
    }
}

}  // namespace pgtorii::core::bound_sessions_test
