#include "core/session/replies/canceled_waits.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/replies/forwarding.hpp"
#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"

#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::size_t unconfirmed_bytes_max = 1024 * 1024;

bool may_wait_for_standbys(session_state& session, const server_link& link)
{
    return session.cluster().view->is_synchronous && session.record.tracker.unit_may_commit() &&
           session.is_main(link) && !session.work().internal.is_reading();
}

}  // namespace

void note_cancel_sent(session_state& session, const server_link& link)
{
    if (may_wait_for_standbys(session, link))
        session.work().progress.commit_wait.note(commit_wait::sign::cancel_sent);
}

void cancel_statement(session_state& session, server_link& link)
{
    note_cancel_sent(session, link);
    // The server may have reached any of the queued requests.
    if (session.work().pipeline) session.work().pipeline->note_cancel();
    session.checkout.cancel(link);
}

void note_slow_commit(session_state& session, const server_link& link)
{
    if (session.now() - link.last_request_at >= fixed_limits.slow_commit &&
        may_wait_for_standbys(session, link))
        session.work().progress.commit_wait.note(commit_wait::sign::slow);
}

bool inspect_commit_reply(session_state& session, std::span<const std::byte> earlier,
                          std::span<const std::byte> message, const protocol::step& reply)
{
    auto& work = session.work();
    auto& client = session.client;
    if (client.is_over() && work.progress.commit_wait.is_holding()) return false;
    const auto header = *protocol::peek_header(message);
    const auto body = message.subspan(protocol::frame_header::size);
    auto text = protocol::as_text(body);
    text = header.type == 'E' ? protocol::read_error(body).sqlstate.value_or("")
                              : text.substr(0, text.find('\0'));
    const bool is_last = !work.request.facts || work.progress.has_embedded_query ||
                         work.progress.statement_index + 1 >= work.request.facts->statements.size();
    auto next = work.progress.commit_wait;
    const bool was_holding = next.is_holding();
    const auto action =
        next.on({.type = header.type,
                 .text = text,
                 .ends_query = reply.kind == protocol::expected_kind::query && is_last,
                 .answers_sync = reply.kind == protocol::expected_kind::sync,
                 .has_failed = work.progress.has_failed(),
                 .can_wait = !work.progress.is_open_ended() && !has_queued(work) &&
                             work.held.size() + header.total() <= unconfirmed_bytes_max});
    if (!was_holding && action == commit_wait::action::pass) return false;

    pass(session, earlier);
    session.cached_reads.stop_recording();
    work.progress.commit_wait = next;
    if (next.is_holding())
        work.held.hold_for(held_replies::barrier);
    else
        work.held.end_hold(held_replies::barrier);
    if (action == commit_wait::action::give_up) end_unconfirmed(client, work);
    flush_held_replies(client, work);
    return true;
}

void end_unconfirmed(client& client, session_work& work)
{
    work.held.discard();
    const auto error = unconfirmed_commit_error();
    client.write_log(config::message_level::log, {.message = error.message});
    client.send_fatal(error);
    client.terminate();
}

}  // namespace pgtorii::core
