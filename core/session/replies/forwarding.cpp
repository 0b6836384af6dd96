#include "core/session/replies/forwarding.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "protocol/byte_reader.hpp"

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
void note_mark(session_work& work, server_link& link, char type, std::span<const std::byte> body,
               const protocol::step& reply)
{
    const bool is_mark = reply.consumer == consumer::commit_mark;
    if (!work.commit.awaits_mark() || link.node() != work.progress.node() ||
        reply.consumer == consumer::counter_baseline)
        return;
    if (!reply.failed && !(is_mark && (type == 'D' || type == 'C'))) return;
    work.commit.on_mark(type == 'D' ? commit_mark::read(body) : std::nullopt);
    link.stop_withholding();
}

}  // namespace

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

bool take_marked_reply(session_state& session, server_link& link,
                       std::span<const std::byte> message, const protocol::step& reply,
                       bool is_for_client)
{
    auto& work = session.work();
    const auto header = *protocol::peek_header(message);
    const char type = header.type;
    note_mark(work, link, type, message.subspan(protocol::frame_header::size), reply);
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

}  // namespace pgtorii::core
