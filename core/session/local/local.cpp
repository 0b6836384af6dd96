#include "core/session/local/local.hpp"

#include "core/cache/query_cache.hpp"
#include "core/session/cache/invalidation.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/failure/refused_statement.hpp"
#include "core/session/local/cached_reads.hpp"
#include "core/session/local/local_answers.hpp"
#include "core/session/local/memcached_reads.hpp"

namespace pgtorii::core {

using runtime::task;

namespace {

request_outcome end_cache_wait(session_state& session, const request_framing& framing)
{
    if (!session.client.wants_cancel || session.transaction.status() != 'I')
        return unless_session_ended(session, request_outcome::pending);
    session.client.refuse({});
    return refuse_request(session, framing);
}

}  // namespace

task<request_outcome> answer_command(session_state& session, const request_framing& framing)
{
    census snapshot;
    if (framing.type == request_framing::kind::query && session.transaction.status() != 'E') {
        if (session.work().request.facts->first().destination == routing::destination::local)
            co_await yield_to_other_sessions(session.client);
        if (const auto error = co_await collect_for_command(session, snapshot)) {
            session.client.refuse(*error);
            co_return co_await fail_request(session, framing);
        }
    }
    answer_locally(session, framing, snapshot);
    co_return unless_session_ended(session, request_outcome::answered_locally);
}

task<request_outcome> answer_with_memcached(session_state& session, const request_framing& framing,
                                            const request_route& route)
{
    if (co_await answer_from_memcached(session, framing, route))
        co_return unless_session_ended(session, request_outcome::cache_hit);
    co_await announce_writes(session, framing, route.choice.target == routing::target::primary);
    if (awaits_replay(session.caching)) co_return co_await wait_to_record(session, framing);
    co_return unless_session_ended(session, request_outcome::pending);
}

task<request_outcome> wait_to_record(session_state& session, const request_framing& framing)
{
    co_await wait_for_replay(session.client, session.caching, session.work());
    co_return end_cache_wait(session, framing);
}

task<request_outcome> answer_after_snapshot(session_state& session, const request_framing& framing,
                                            const request_route& route)
{
    co_await wait_for_snapshot(session, framing);
    if (const auto outcome = end_cache_wait(session, framing); outcome != request_outcome::pending)
        co_return outcome;
    if (session.cluster().cache->shared)
        co_return co_await answer_with_memcached(session, framing, route);
    if (answer_from_cache(session, framing, route)) co_return request_outcome::cache_hit;
    if (awaits_replay(session.caching)) co_return co_await wait_to_record(session, framing);
    co_return request_outcome::pending;
}

task<bool> answer_after_describe(session_state& session, const request_framing& framing,
                                 const request_route& route, const server_link& link)
{
    const bool is_shared = session.cluster().cache->shared != nullptr;
    // A cached reply must not overtake the description.
    if (link.ledger.is_settled() && !link.input.is_in_long_message()) {
        if (session.causal.is_cluster_wide()) co_await wait_for_snapshot(session, framing);
        if (!is_shared && answer_from_cache(session, framing, route)) co_return true;
        if (is_shared && co_await answer_from_memcached(session, framing, route)) co_return true;
    }
    if (is_shared)
        co_await announce_writes(session, framing, route.node == session.checkout.main_node());
    if (awaits_replay(session.caching))
        co_await wait_for_replay(session.client, session.caching, session.work());
    co_return false;
}

}  // namespace pgtorii::core
