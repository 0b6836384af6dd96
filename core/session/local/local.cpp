#include "core/session/local/local.hpp"

#include "core/session/cache/invalidation.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/local/local_answers.hpp"
#include "core/session/local/memcached_reads.hpp"

namespace pgtorii::core {

using runtime::task;

task<request_outcome> answer_command(local_parts session, const unit& what)
{
    if (shows_unsettled_nodes(session.cluster(), session.work(), what))
        co_await wait_for_node_status(session.client(), session.lease());
    if (needs_census(session.home(), session.transaction(), session.work(), what)) {
        co_await answer_after_census(session, what);
        co_return unless_over(session, request_outcome::answered_locally);
    }
    answer_locally(session, what);
    co_return request_outcome::answered_locally;
}

task<request_outcome> answer_with_memcached(local_parts session, const unit& what,
                                            const unit_route& route)
{
    if (co_await answer_from_memcached(session, what, route))
        co_return unless_over(session, request_outcome::cache_hit);
    co_await announce_writes(session, what, route.choice.target == routing::target::primary);
    co_return unless_over(session, request_outcome::pending);
}

}  // namespace pgtorii::core
