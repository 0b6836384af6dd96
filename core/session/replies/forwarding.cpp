#include "core/session/replies/forwarding.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

/// The size of PostgreSQL's output buffer.
constexpr std::size_t held_results_max = 8192;

/// Drops the last of the held replies if it is a RowDescription.
void drop_last_description(held_replies& held)
{
    const auto replies = held.replies();
    for (auto rest = std::as_bytes(std::span{replies});
         const auto header = protocol::peek_header(rest);) {
        if (header->type == 'T' && header->total() == rest.size())
            return held.replace(std::string{replies.substr(0, replies.size() - rest.size())});
        rest = rest.subspan(std::min(header->total(), rest.size()));
    }
}

/// Completes the transaction ID query when its row arrives, or at any error, after which the server
/// may skip it.
void note_mark(session_work& work, server_connection& server, char type,
               std::span<const std::byte> body, const protocol::step& reply)
{
    const bool is_mark = reply.consumer == consumer::commit_mark;
    if (!work.commit.awaits_mark() || server.node() != work.progress.node() ||
        reply.consumer == consumer::counter_baseline)
        return;
    if (!reply.failed && !(is_mark && (type == 'D' || type == 'C'))) return;
    work.commit.on_mark(type == 'D' ? commit_mark::read(body) : std::nullopt);
    server.stop_withholding();
}

constexpr std::size_t unconfirmed_bytes_max = 1024 * 1024;

bool may_wait_for_standbys(session_state& session, const server_connection& server)
{
    return session.cluster().view->is_synchronous && session.record.tracker.request_may_commit() &&
           session.is_main(server) && !session.work().internal.is_reading();
}

/// Returns true unless the statement that `reply` answers is known to be neither CALL nor DO.
bool is_procedure(session_work& work, const protocol::step& reply)
{
    using enum protocol::expected_kind;
    if (reply.kind != query && reply.kind != execute) return false;
    const auto* const statement = statement_answered_by(work, reply);
    return !statement || statement->kind == routing::statement_kind::call ||
           statement->kind == routing::statement_kind::unparsed;
}

}  // namespace

const routing::statement_facts* statement_answered_by(session_work& work,
                                                      const protocol::step& reply)
{
    if (reply.kind == protocol::expected_kind::query)
        return work.request.facts ? &work.request.facts->first() : nullptr;
    const auto run = work.pending.find(reply, protocol::expected_kind::execute);
    return run && run->facts ? &run->facts->first() : nullptr;
}

void hold_replies(client& client, session_work& work, std::string_view replies)
{
    if (work.retry_buffer.is_due() ||
        (client.is_over() && work.held.is_held_for(held_replies::barrier)))
        return;
    work.held.add(replies);
    // The request cannot be retried if the server sends this many bytes of notices before its
    // result.
    if (std::cmp_greater(work.held.size(), client.settings->repair_bytes_max))
        forbid_retry(client, work);
}

bool take_marked_reply(session_state& session, server_connection& server,
                       std::span<const std::byte> message, const protocol::step& reply,
                       bool is_for_client)
{
    auto& work = session.work();
    const auto header = *protocol::peek_header(message);
    const char type = header.type;
    note_mark(work, server, type, message.subspan(protocol::frame_header::size), reply);
    if (reply.consumer == consumer::converted_query && (type == '1' || type == '2' || type == 'n'))
        return false;
    const auto substitute = work.held.take_substitute();
    const auto forwarded = is_for_client ? protocol::as_text(message) : substitute;
    const bool is_end = type == 'Z' && !reply.swallowed;
    if (forwarded.empty() && !is_end) return false;
    auto& held = work.held;
    session.cached_reads.stop_recording();

    // A Query that writes rows is described only once it has run.
    if (type == 'E' && reply.consumer == consumer::converted_query &&
        (routing::writes_rows(work.request.facts->first()) ||
         work.request.facts->first().has_modifying_with))
        drop_last_description(held);

    // For a Query, CommandComplete follows the commit. Notices of the commit precede it, and an
    // error replaces it.
    const bool is_query = work.progress.is_query() && !work.progress.has_embedded_query;
    if (is_query && type == 'E') held.drop_completion();
    if (!is_query || type != 'N') held.keep_completion();
    const bool is_urgent = is_end || type == 'E' || type == 'N' ||
                           work.progress.wants_early_replies || work.progress.is_open_ended() ||
                           message.size() < header.total();
    held.hold_for(held_replies::commit_mark);
    if (type == 'C' && !is_urgent)
        held.add_completion(forwarded);
    else
        hold_replies(session.client, work, forwarded);

    if (is_urgent || held.replies().size() > held_results_max) {
        held.end_hold(held_replies::commit_mark);
        flush_held_replies(session.client, work);
    }
    if (is_end) work.progress.has_commit_mark = false;
    return is_for_client;
}

void send_marked_results(client& client, session_work& work)
{
    work.progress.has_commit_mark = false;
    work.held.drop_completion();
    work.held.end_hold(held_replies::commit_mark);
    flush_held_replies(client, work);
}

void drop_marked_results(session_work& work)
{
    if (!std::exchange(work.progress.has_commit_mark, false)) return;
    work.held.end_hold(held_replies::commit_mark);
    if (!work.held.holds_all()) work.held.discard();
}

void note_cancel_sent(session_state& session, const server_connection& server)
{
    if (may_wait_for_standbys(session, server))
        session.work().progress.commit_wait.note(commit_wait::sign::cancel_sent);
}

void cancel_statement(session_state& session, server_connection& server)
{
    note_cancel_sent(session, server);
    // The server may have reached any of the queued requests.
    if (session.work().pipeline) session.work().pipeline->note_cancel();
    session.checkout.cancel(server);
}

void note_slow_commit(session_state& session, const server_connection& server)
{
    if (session.now() - server.last_request_at >= fixed_limits.slow_commit &&
        may_wait_for_standbys(session, server))
        session.work().progress.commit_wait.note(commit_wait::sign::slow);
}

bool inspect_commit_reply(session_state& session, std::span<const std::byte> earlier,
                          std::span<const std::byte> message, const protocol::step& reply)
{
    auto& work = session.work();
    auto& client = session.client;
    const auto header = *protocol::peek_header(message);
    const bool was_holding = work.held.is_held_for(held_replies::barrier);
    if (client.is_over() && (was_holding || header.type == 'E')) return false;
    const auto body = message.subspan(protocol::frame_header::size);
    auto text = protocol::as_text(body);
    text = header.type == 'E' ? protocol::read_error(body).sqlstate.value_or("")
                              : text.substr(0, text.find('\0'));
    const bool is_last = !work.request.facts || work.progress.has_embedded_query ||
                         work.progress.statement_index + 1 >= work.request.facts->statements.size();
    // After an error the server may skip an embedded Query, and wait for a Sync.
    const bool may_need_client =
        work.progress.is_open_ended() || (header.type == 'E' && work.progress.has_embedded_query);
    auto next = work.progress.commit_wait;
    const auto action =
        next.on({.type = header.type,
                 .text = text,
                 .ends_query = reply.kind == protocol::expected_kind::query && is_last,
                 .answers_sync = reply.kind == protocol::expected_kind::sync,
                 .has_failed = work.progress.has_failed(),
                 .ends_procedure = header.type == 'E' && is_procedure(work, reply),
                 .can_wait = !may_need_client && !has_queued(work) &&
                             work.held.size() + header.total() <= unconfirmed_bytes_max});
    if (!was_holding && action == commit_wait::action::pass) return false;

    pass(session, earlier);
    session.cached_reads.stop_recording();
    work.progress.commit_wait = next;
    if (action == commit_wait::action::pass)
        work.held.end_hold(held_replies::barrier);
    else
        work.held.hold_for(held_replies::barrier);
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
