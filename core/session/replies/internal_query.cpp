#include "core/session/replies/internal_query.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/replies.hpp"

#include <algorithm>

namespace pgtorii::core {

using runtime::task;

task<bool> finish_internal(internal_query_access session, server_link& link, query_purpose purpose)
{
    auto& client = session.client();
    auto& own = session.work().own;
    own.has_failed = false;
    own.value.clear();
    own.error.reset();
    const auto began = client.home.loop.now();
    std::optional<runtime::deadline> grace;
    bool can_continue = true;
    const auto has_ended = [&] {
        // If the client has disconnected, give the query another second, so that the server
        // connection stays reusable.
        if (client.is_served && client.is_gone && !grace)
            client.home.loop.arm(grace.emplace(client.events, event_pause),
                                 std::chrono::seconds{1});
        const bool is_late =
            client.is_served ? grace && grace->has_passed() : client.is_timed_out();
        can_continue = !is_late && pump_internal(session, link);
        return !can_continue || link.ledger.is_idle();
    };
    co_await client.wait_until(has_ended, {.ends_at = interruption::termination});
    can_continue = can_continue && link.ledger.is_idle();
    if (!can_continue) link.residue.add(residue::broken);
    session.cluster().counters.count_internal(purpose, client.home.loop.now() - began);
    co_return can_continue && !own.has_failed;
}

task<bool> run_internal(internal_query_access session, server_link& link, std::string_view sql,
                        query_purpose purpose)
{
    send_internal_query(session.home(), link, sql);
    co_return co_await finish_internal(session, link, purpose);
}

task<bool> run_state_query(internal_query_access session, server_link& link, std::string_view sql)
{
    auto& own = session.work().own;
    const auto known =
        std::ranges::find(own.prefetched, sql, &std::pair<std::string, std::string>::first);
    if (known == own.prefetched.end() || &link != session.lease().main_connection())
        co_return co_await run_internal(session, link, sql, query_purpose::state_check);
    own.value = std::move(known->second);
    own.prefetched.erase(known);
    co_return true;
}

}  // namespace pgtorii::core
