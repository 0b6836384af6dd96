#include "core/session/finish/abandoned_pipeline.hpp"

#include "core/session/cache/invalidation.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/send/queued_requests.hpp"

namespace pgtorii::core {

runtime::task<> abandon_pipeline(connection_parts session)
{
    constexpr std::size_t discarded_bytes_max = 256 * 1024;
    auto& client = session.client();
    auto& work = session.work();
    auto& transaction = session.transaction();
    auto* const link = session.lease().link_to(work.pipeline->node());
    if (!link) co_return;
    if (!transaction.is_in_unit()) transaction.begin_unit(work.pipeline->main_node());
    while (work.pipeline->has_writes() && !client.is_ending && !link->is_broken() &&
           work.drained_bytes <= discarded_bytes_max && pump_internal(session, *link)) {
        if (!link->ledger.is_idle()) {
            client.note(co_await client.wait());
            continue;
        }
        transaction.end_unit();
        work.timer.discard();
        (void)resume_queued(session, *link);
        work.repair.forget();
        apply_kept_replies(session, *link);
    }
    if (has_queued(work)) {
        note_unanswered(session, *link);
        leave_writes(session, *link);
        link->residue.add(residue::broken);
    }
    transaction.end_unit();
}

}  // namespace pgtorii::core
