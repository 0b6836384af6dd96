#include "core/session/replies/internal_query.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/replies.hpp"

#include <algorithm>

namespace pgtorii::core {

using runtime::task;

task<query_result> collect_result(session_state& session, server_link& link, interruption ends_at,
                                  std::function<bool()> must_stop)
{
    auto& replies = session.work().internal;
    replies.begin_result();
    bool is_complete = false;
    const auto has_ended = [&] {
        if (!pump_internal(session, link)) return true;
        is_complete = link.ledger.is_idle();
        return is_complete || (must_stop && must_stop());
    };
    co_await session.client.wait_until(has_ended, {.ends_at = ends_at});
    auto result = replies.take_result();
    if (!is_complete) link.residue.add(residue::broken);
    result.has_succeeded &= is_complete;
    co_return result;
}

task<query_result> finish_internal(session_state& session, server_link& link, query_purpose purpose)
{
    auto& client = session.client;
    const auto began = client.home.loop.now();
    runtime::deadline grace{client.events, event_pause};
    const auto is_late = [&] {
        if (!client.is_served) return client.is_timed_out();
        // If the client has disconnected, give the query another second, so that the server
        // connection stays reusable.
        if (client.is_gone && !grace.is_armed() && !grace.has_passed())
            client.home.loop.arm(grace, std::chrono::seconds{1});
        return grace.has_passed();
    };
    auto result = co_await collect_result(session, link, interruption::termination, is_late);
    session.cluster().counters.count_internal(purpose, client.home.loop.now() - began);
    co_return result;
}

task<query_result> run_internal(session_state& session, server_link& link, std::string_view sql,
                                query_purpose purpose)
{
    send_internal_query(session.home(), link, sql);
    return finish_internal(session, link, purpose);
}

task<std::optional<std::string>> run_state_query(session_state& session, server_link& link,
                                                 std::string_view sql)
{
    if (&link == session.checkout.main_connection()) {
        if (auto known = session.work().internal.take_prefetched(sql)) co_return known;
    }
    const auto result = co_await run_internal(session, link, sql, query_purpose::state_check);
    co_return result ? std::optional{result.value()} : std::nullopt;
}

}  // namespace pgtorii::core
