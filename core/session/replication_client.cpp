// Passes a replication client's bytes to and from the primary unchanged.

#include "core/session/replication_client.hpp"

#include "core/session/worker/session_home.hpp"

namespace pgtorii::core {

using runtime::task;

namespace {

/// Whether something has gone there, and there may be more.
bool pass_to_server(client& who, server_link& link)
{
    if (link.output.size() >= server_link::output_bytes_max) return false;
    if (who.input.is_empty() && who.socket.is_readable()) (void)who.read(1);
    if (who.input.is_empty()) return false;
    link.send(who.input.bytes());
    who.input.consume(who.input.size());
    return true;
}

/// False: the server has ended the connection, and the client has all of its words.
bool pass_to_client(client& who, server_link& link)
{
    for (int round = 0; who.output.is_empty() && link.transport.is_readable(); ++round) {
        const auto scratch = who.home.loop.scratch();
        const auto got = link.transport.read(scratch);
        if (got.has_error()) return false;
        if (*got == 0) return true;
        who.send(scratch.first(*got));
        if (round == 16) {  // others of this worker have their turn
            who.events.yield(event_link_in);
            return true;
        }
    }
    return true;
}

}  // namespace

/// Until one side ends. Replication commands are no SQL, and a stream of WAL has no messages that
/// anybody but the two ends could know; so nothing is parsed, and the link is never used again.
task<> serve_replication(client& who, lease& links)
{
    auto& link = *links.links.front();
    link.is_spoiled = true;
    link.is_message_cut = true;  // the last word, if there is one, is the client's
    while (!who.is_over() && !who.is_finishing && !links.is_dead(link)) {
        if (std::exchange(who.wants_cancel, false) && link.cancels_under_way == 0)
            links.cancel_now(link);
        if (!link.flush() || !who.flush()) break;
        const bool has_sent = pass_to_server(who, link);
        const bool is_open = pass_to_client(who, link);
        if (!is_open) break;
        if (has_sent) who.events.yield(event_client_in);  // others of this worker have their turn
        who.note(co_await who.wait());
    }
    // What the client has said last is still for the server: it ends a COPY, or says goodbye.
    if (who.is_gone) (void)pass_to_server(who, link);
}

}  // namespace pgtorii::core
