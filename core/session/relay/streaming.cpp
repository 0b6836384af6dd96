#include "core/session/relay/relay.hpp"

#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/read/read.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/route.hpp"
#include "core/session/send/send.hpp"
#include "protocol/message.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns false for the kinds of statements that may refuse to run in a transaction block. Others
/// can reach a portal by FETCH, by WHERE CURRENT OF, or in a function.
bool may_use_portal(const routing::statement_facts& facts)
{
    return facts.kind != routing::statement_kind::call && !may_need_own_request(facts);
}

/// Prepares `server` for a Query inside an extended request, so that the statement names in it
/// refer to this session's statements.
void prepare_embedded_query(session_state& session, server_connection& server)
{
    auto& work = session.work();
    if (server.ledger.is_skipping()) return;
    // An Execute has either ended the failure, or makes the server skip the Query.
    const bool had_failed = session.transaction.status() == 'E';
    for (const auto& name :
         foreign_statements(session.record, session.checkout, work, server, *work.request.facts))
        internal_messages{session.worker(), server}.drop_statement(name).send();
    if (!had_failed &&
        needs_earlier_snapshot(session.record, session.transaction, *work.request.facts))
        take_snapshot_in_request(session.worker(), server);
    if (!discards_inside_query(session, server) &&
        must_discard_sequences(session, server, work.request.facts))
        discard_sequences_in_request(session.worker(), server);
    work.needed_statements.clear();
    for (const auto& each : work.request.facts->statements)
        require_named_statements(session.client, session.record, work, each);
    for (const auto& each : std::exchange(work.needed_statements, {})) {
        if (lacks_statement(session.record, server, *each, each->name))
            replay_in_request(session, server, *each);
    }
    // After our own Executes, the Query must still begin its transaction. The COMMIT closes all
    // portals; if one may be needed, commit_own_block() commits after the Query instead.
    const bool keeps_portals =
        work.portals.has_named() &&
        (server.major_version == 0 ||
         std::ranges::any_of(work.request.facts->statements, may_use_portal));
    if (keeps_implicit_block(server) && session.is_main(server) && !keeps_portals &&
        work.progress.is_between_transactions(session.transaction.status()))
        internal_messages{session.worker(), server, consumer::replay}
            .run("BEGIN")
            .run("COMMIT")
            .send();
}

/// Sends the part that has arrived of a Query inside an extended request, which ends that request.
/// Returns false if the Query must wait.
bool forward_query(session_state& session, server_connection& server, const request_framing& query)
{
    auto& work = session.work();
    auto& client = session.client;
    const auto bytes = client.input.bytes().first(query.bytes);
    if (is_command_query(client)) {
        work.progress.send_to(server.node());
        work.progress.continue_in_segments(true);
        return false;
    }
    work.request.facts = session.worker().unreadable_facts;
    if (const auto sql = whole_query_text(bytes);
        sql && analyze(client, work, *sql)->uses_process_ids) {
        session.ids().look_up_for_query(*sql);
        work.request.question = nullptr;
        if (session.awaits_session_lookup()) return false;
    }
    client.log_received(bytes);
    if (session.checkout.connections.size() > 1) end_request_elsewhere(session, &server);
    work.progress.has_embedded_query = true;
    prepare_embedded_query(session, server);
    work.request.reason = routing::reason::multi_statement;
    work.progress.statement_index = 0;
    work.progress.locator = {};
    work.commit.give_up();
    send_query(session, server, query, bytes);
    client.input.consume(query.bytes);
    return true;
}

/// Returns how much of a message must be buffered before it is forwarded: all of it if it is
/// analyzed.
std::size_t needed_bytes(const client& client, protocol::frame_header header)
{
    if (header.type == 'd' || header.type == 'f') return protocol::frame_header::size;
    if (header.total() <= buffered_bytes_max(*client.settings)) return header.total();
    if ((header.type == 'P' || header.type == 'Q') &&
        header.total() <= statement_bytes_max(*client.settings))
        return header.total();
    // Only the names at the start of an oversized Bind or Parse are decoded.
    return std::min(header.total(), head_bytes_max);
}

/// Ends the session if the message violates the protocol, and returns true then.
bool refuse_if_invalid(session_state& session, const server_connection& server,
                       protocol::frame_header header)
{
    constexpr std::string_view types_during_copy = "dcfHSX";
    auto& client = session.client;
    const bool is_malformed = client.check_message(header) || header.type == 'p';
    // The server would reject such a message too, unless the COPY has already failed. Then it would
    // run the message, which would belong to no request: its replies and its effects on the session
    // could reach the next client.
    const auto& progress = session.work().progress;
    const bool is_in_copy = server.ledger.awaits_copy_data() || progress.is_query() ||
                            (progress.has_failed() && server.ledger.may_have_ignored_syncs());
    const bool interrupts_copy = is_in_copy && !types_during_copy.contains(header.type);
    if (!is_malformed && !interrupts_copy) return false;
    client.is_ending = true;
    if (session.checkout.has_partial_reply()) return true;
    if (is_malformed) {
        client.refuse_message(header);
    } else {
        client.send_fatal(
            {.sqlstate = "08P01",
             .message = fmt::format("unexpected message type 0x{:02X} during COPY from stdin",
                                    static_cast<unsigned char>(header.type))});
    }
    return true;
}

/// Forwards all buffered CopyData messages at once.
void forward_copy_data(client& client, client_stream& stream, server_connection& server,
                       protocol::frame_header first)
{
    const auto buffered = client.input.bytes();
    auto length = first.total();
    ++client.copy_data_count;
    while (length < buffered.size()) {
        const auto next = protocol::peek_header(buffered.subspan(length));
        if (!next || next->type != 'd' || client.check_message(*next)) break;
        length += next->total();
        ++client.copy_data_count;
    }
    const auto available = std::min(length, buffered.size());
    server.send(buffered.first(available));
    stream.begin_streaming(length - available);
    client.input.consume(available);
}

/// Forwards one message of an unfinished request. Returns false if the message ends the session or
/// must wait.
bool forward_message(session_state& session, server_connection& server,
                     protocol::frame_header header)
{
    auto& work = session.work();
    auto& client = session.client;
    const auto buffered = client.input.bytes();
    const auto available = std::min(buffered.size(), header.total());
    const bool is_whole = available == header.total();
    // Small messages accumulate in the output buffer, and are sent with one system call.
    const server_connection::scoped_cork cork{server};
    work.request.catalog_revision = client.catalog().revision();
    switch (header.type) {
    case 'X':
        client.log_input(available);
        client.is_gone = true;
        return false;
    case 'c':
    case 'f':
        client.log_input(available);
        server.ledger.copy_ended();
        if (work.progress.is_query() && is_whole) work.progress.end_query();
        server.send(buffered.first(available));
        break;
    case 'Q':
        return forward_query(
            session, server,
            {.type = request_framing::kind::query, .bytes = available, .is_whole = is_whole});
    default: {
        if (work.progress.is_query()) {
            // This is a Flush or a Sync, which the server ignores while a simple COPY takes data.
            client.input.consume(available);
            return true;
        }
        request_message item;
        if (is_whole) {
            decode_message(session, header, 0, item);
        } else {
            item = decode_message_head(client, session.record, work, header);
        }
        if (is_whole && !server.ledger.awaits_copy_data() && is_for_command(work, item))
            [[unlikely]] {
            work.progress.send_to(server.node());
            work.progress.continue_in_segments(true);
            return false;
        }
        if (session.awaits_session_lookup()) return false;
        client.log_input(available);
        if (work.progress.has_executed) item.reason = routing::reason::multi_statement;
        apply_message(work, item);
        work.portals.place(server.node());
        send_message(session, server, item, buffered);
        // Like a Query, a FunctionCall ends its request with its last byte.
        if (header.type == 'F' && !is_whole) work.progress.sent_query(true);
        break;
    }
    }
    session.stream.begin_streaming(header.total() - available);
    client.input.consume(available);
    return true;
}

/// Forwards the client's messages of an unfinished request: the rest of a long statement, streamed
/// extended messages, or COPY data. Returns true if it has made progress.
bool forward_client(session_state& session, server_connection& server)
{
    auto& work = session.work();
    auto& client = session.client;
    auto& stream = session.stream;
    bool has_read = false;
    bool has_progressed = false;
    while (work.progress.is_open_ended() &&
           server.output.size() < server_connection::output_bytes_max &&
           server.ledger.size() < ledger_size_max && !client.is_gone) {
        const auto buffered = client.input.bytes();
        if (const auto count = stream.take_dropped(buffered.size())) {
            client.input.consume(count);
            continue;
        }
        if (stream.streaming_bytes() > 0 && !buffered.empty()) {
            const auto count = std::min(stream.streaming_bytes(), buffered.size());
            server.send(buffered.first(count));
            stream.note_streamed(count);
            read_long_text(session, buffered.first(count));
            client.input.consume(count);
            has_progressed = true;
            if (stream.streaming_bytes() == 0 && work.progress.is_query() &&
                !server.ledger.awaits_copy_data())
                work.progress.end_query();
            continue;
        }
        const auto header = protocol::peek_header(buffered);
        if (header && refuse_if_invalid(session, server, *header)) break;
        // The server would skip the message. Dropping it here bounds the memory for a client that
        // keeps sending after an error.
        if (header && server.ledger.is_skipping() && header->type != 'S' && header->type != 'X') {
            stream.drop(header->total());
            continue;
        }
        if (header && depends_on_session_state(header->type) &&
            has_pending_state_change(work, server)) {
            send_flush(session.worker(), work, server);
            break;
        }
        const auto needed = header ? needed_bytes(client, *header) : protocol::frame_header::size;
        if (buffered.size() < needed) {
            // One read for each call, so that pump_connection() bounds the work between two yields.
            if (has_read || !client.read_more(needed)) break;
            has_read = has_progressed = true;
            continue;
        }
        // A failed transaction accepts nothing that the Query may need first. A Sync has no effect
        // there, and makes the Query a request of its own.
        if (header->type == 'Q' && session.transaction.status() == 'E' &&
            !work.progress.has_executed) {
            insert_sync(session, 0);
        } else if (header->type == 'd') {
            forward_copy_data(client, stream, server, *header);
        } else if (!forward_message(session, server, *header)) {
            break;
        }
        has_progressed = true;
    }
    // Flush every connection, because a Sync may be queued on the others too. pump() sends any
    // remainder.
    for (const auto& each : session.checkout.connections) (void)each->flush();
    return has_progressed;
}

}  // namespace

bool pump(session_state& session, server_connection& server)
{
    const auto& progress = session.work().progress;
    return pump_connection(session, server, [&] {
        return progress.is_streaming() &&
               server.output.size() < server_connection::output_bytes_max &&
               forward_client(session, server);
    });
}

}  // namespace pgtorii::core
