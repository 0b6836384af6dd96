#include "core/session/failure/lost_pipeline.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/request/pipeline.hpp"

namespace pgtorii::core {

void return_queued_to_input(client& client, session_work& work, server_link& link)
{
    if (has_queued(work)) {
        link.residue.add(residue::lost);
        link.residue.add(residue::broken);
        const auto messages = work.pipeline->take_retryable();
        client.input.prepend(std::as_bytes(std::span{messages}));
    }
    if (!has_queued(work)) work.pipeline.reset();
}

void fail_queued(session_state& session)
{
    using enum request_effect;
    auto& client = session.client;
    auto& transaction = session.transaction;
    const auto lost = std::move(session.work().pipeline);
    std::string messages;  // skip_request() takes them from the input
    for (const auto& each : lost->queued()) messages += each.messages;
    client.input.prepend(std::as_bytes(std::span{messages}));
    client.batch_output();
    while (!lost->queued().empty()) {
        const bool commits_block = lost->commits_block();
        const auto& queued = lost->advance();
        // The rest of the block, which may not have been sent yet, must not run outside of it.
        if (queued.effect == begin && !transaction.is_lost()) lose_transaction(session);
        const bool is_in_block = transaction.is_lost();
        // A write has committed by itself if a cancel request has hit its BEGIN.
        const bool is_alone = !is_in_block || lost->was_canceled();
        const loss_situation situation{.is_main = true,
                                       .in_transaction = is_in_block,
                                       .may_be_committed = (is_in_block && commits_block) ||
                                                           (is_alone && queued.effect == write)};
        if (is_in_block && (queued.effect == commit || queued.effect == rollback))
            transaction.end_lost();
        client.send_error(error_of_loss(situation, lost->node()));
        skip_request(session, queued.framing());
        if (queued.request.replaces_unnamed()) drop_unnamed_objects(session.record, session.work());
    }
}

}  // namespace pgtorii::core
