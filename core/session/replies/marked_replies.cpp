#include "core/session/replies/marked_replies.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/held_replies.hpp"
#include "protocol/byte_reader.hpp"

namespace pgtorii::core {

namespace {

/// The size of PostgreSQL's output buffer.
constexpr std::size_t held_results_max = 8192;

void send_results(client& client, cache_state& caching, session_work& work)
{
    if (work.held_results.empty()) return;
    pass(client, caching, work, std::as_bytes(std::span{work.held_results}));
    work.held_results.clear();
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
    const auto parameter =
        is_for_client ? protocol::as_text(message) : std::string_view{work.told_instead};
    const bool is_end = type == 'Z' && !reply.swallowed;
    if (parameter.empty() && !is_end) return false;

    // A Query that writes rows is described only once it has run.
    const bool is_only_described =
        work.held_results.starts_with('T') &&
        protocol::peek_header(std::as_bytes(std::span{work.held_results}))->total() ==
            work.held_results.size();
    if (type == 'E' && reply.consumer == consumer::converted_query && is_only_described &&
        (routing::writes_rows(work.request.facts->first()) ||
         work.request.facts->first().has_modifying_with))
        work.held_results.clear();

    // For a Query, CommandComplete follows the commit. Notices of the commit precede it, and an
    // error replaces it.
    const bool is_query = work.progress.is_query() && !work.progress.has_embedded_query;
    if (!is_query || type != 'N') {
        if (!is_query || type != 'E') work.held_results += work.held_completion;
        work.held_completion.clear();
    }
    const bool is_urgent = is_end || type == 'E' || type == 'N' ||
                           work.progress.wants_early_replies || work.progress.is_open_ended() ||
                           message.size() < header.total();
    (type == 'C' && !is_urgent ? work.held_completion : work.held_results) += parameter;
    work.told_instead.clear();
    if (is_urgent || work.held_results.size() > held_results_max)
        send_results(session.client, session.caching, work);
    if (is_end) work.progress.has_commit_mark = false;
    return is_for_client;
}

void send_results_before_error(client& client, cache_state& caching, session_work& work)
{
    send_results(client, caching, work);
    work.progress.has_commit_mark = false;
}

}  // namespace pgtorii::core
