#include "core/session/client_session.hpp"

#include "core/session/worker/worker_context.hpp"
#include "protocol/startup.hpp"

#include <algorithm>
#include <vector>

// Passes a replication client's bytes to and from the primary unchanged.

namespace pgtorii::core {

using runtime::task;

namespace {

/// A connection with replication=database can also run SQL, so each of its commands invalidates the
/// catalog cache and the query cache.
class command_watcher {
public:
    explicit command_watcher(const client& client) : client_(client)
    {
        for (const auto& [name, value] : protocol::startup_settings(client.pool->key))
            runs_sql_ |= name == "replication" && value == "database";
    }

    /// Scans the server's next bytes before the client receives them.
    void read(std::span<const std::byte> bytes)
    {
        while (runs_sql_ && bytes.size() > body_bytes_) {
            header_.push_back(bytes[body_bytes_]);
            bytes = bytes.subspan(std::exchange(body_bytes_, 0) + 1);
            const auto header = protocol::peek_header(header_);
            if (!header) continue;
            header_.clear();
            body_bytes_ = header->body_size();
            if (header->type != 'Z') continue;
            client_.cluster().note_possible_ddl(client_.catalog());
            client_.cluster().invalidate_results(client_.database());
        }
        body_bytes_ -= std::min(body_bytes_, bytes.size());
    }

private:
    const client& client_;
    bool runs_sql_ = false;
    std::vector<std::byte> header_;
    std::size_t body_bytes_ = 0;  // the unread rest of the current message
};

/// Returns true if bytes were forwarded, in which case more may be waiting.
bool forward_to_server(client& client, server_connection& server)
{
    if (server.output.size() >= server_connection::output_bytes_max) return false;
    if (client.input.is_empty() && client.socket.is_readable()) (void)client.read(1);
    if (client.input.is_empty()) return false;
    server.send(client.input.bytes());
    client.input.consume(client.input.size());
    return true;
}

/// Returns false if the server has closed the connection and all its output has been forwarded.
bool forward_to_client(client& client, server_connection& server, command_watcher& commands)
{
    for (int round = 0; client.output.is_empty() && server.transport.is_readable(); ++round) {
        const auto scratch = client.worker.loop.scratch();
        const auto bytes_read = server.transport.read(scratch);
        if (bytes_read.has_error()) return false;
        if (*bytes_read == 0) return true;
        commands.read(scratch.first(*bytes_read));
        client.send(scratch.first(*bytes_read));
        if (round == 16) {  // let the worker's other sessions run
            client.events.yield(event_server_in);
            return true;
        }
    }
    return true;
}

}  // namespace

/// Replication commands are not SQL, and the WAL stream is opaque to a proxy. So nothing is parsed,
/// and the connection is never reused.
task<> serve_replication(client& client, checkout& checkout)
{
    auto& server = *checkout.connections.front();
    command_watcher commands{client};
    server.residue.add(residue::broken);
    server.residue.add(residue::closing);  // only the client sends Terminate
    while (!client.is_over() && !client.is_finishing && !checkout.is_dead(server)) {
        if (std::exchange(client.wants_cancel, false) && server.cancels_under_way == 0)
            checkout.cancel_now(server);
        if (!server.flush() || !client.flush()) break;
        const bool has_sent = forward_to_server(client, server);
        const bool is_open = forward_to_client(client, server, commands);
        if (!is_open) break;
        if (has_sent) client.events.yield(event_client_in);  // let the worker's other sessions run
        client.note(co_await client.next_events());
    }
    // Forward the client's last messages, such as CopyDone or Terminate.
    if (client.is_gone) (void)forward_to_server(client, server);
}

}  // namespace pgtorii::core
