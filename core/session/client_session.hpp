#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/checkout.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/statistics/census.hpp"

#include <cstdint>
#include <exception>
#include <memory>
#include <string>

namespace pgtorii::core {

/// A client's session, from the accepted socket to the release of its last server connection. It is
/// one coroutine, and stays on one worker.
class client_session final : public hosted_session {
public:
    client_session(worker_context& worker, std::uint64_t id, runtime::descriptor socket,
                   std::string peer_host, int peer_port)
        : session_(worker, id, std::move(socket), std::move(peer_host), peer_port)
    {
    }
    ~client_session() override;
    client_session(const client_session&) = delete;
    client_session& operator=(const client_session&) = delete;

    void start() override;
    void wake(std::uint32_t event) override { session_.client.events.raise(event); }
    /// Only a session that waits for a primary, or has a connection to a server that is down now or
    /// ends, wakes: an idle one costs nothing.
    void on_view_changed() override;
    void evict_if_idle(int node, node_wait awaited) override;
    void signal(std::uint32_t pid, session_signal what) override;
    std::optional<session_process> as_process() const override;
    session_facts describe() const override;
    int socket() const override { return session_.client.socket.fd(); }
    bool is_busy_since(clock::time_point then) const override;
    bool is_in(const cluster_context& cluster) const override
    {
        return session_.client.is_in(cluster);
    }
    bool uses_database(std::string_view database) const override;
    void check_definition() override;
    void check_timeouts() override;
    void lock_out(const lockout_order& order) override;
    void make_room(bool is_told) override;

private:
    runtime::task<> run();
    runtime::task<bool> enter();
    void note_unpooled();
    bool has_outdated_definition() const;
    [[gnu::noinline]] void break_off(const std::exception& failure);
    [[gnu::noinline]] void end_service();
    runtime::task<> leave();
    void log_end();

    session_state session_;
    runtime::task<> root_;
};

/// A session_maker.
std::unique_ptr<hosted_session> make_client_session(worker_context& worker, std::uint64_t id,
                                                    runtime::descriptor socket,
                                                    std::string peer_host, int peer_port);

// Runs the requests of a session through the stages.

/// Starts the next work for a client that has logged in, usually a request: a Query, or extended
/// messages up to a Sync, possibly in segments. The stages are read, analyze, route, answer locally
/// or check out, send, relay and finish.
///
/// Returns an empty task if the session must wait for events, or if it sets `is_over`. Any other
/// task returns false if the session is over.
[[nodiscard, gnu::noinline]] runtime::task<bool> begin_work(session_state& session, bool& is_over);
/// Handles the events that have woken an idle session.
[[gnu::noinline]] void take_events(session_state& session, std::uint32_t events);

// Handles what servers send while a session waits for its client.

/// Handles notifications and closed connections. Returns false if the session is over.
bool handle_idle_events(session_state& session);

// Serves the clients that send no SQL through the stages.

/// Serves a client of the PgBouncer-style admin console until it disconnects.
runtime::task<> serve_console(client& client);

/// Serves a replication client on the connection of its login, until either side closes.
runtime::task<> serve_replication(client& client, checkout& checkout);

// Reports on a session.

/// The transient reasons that keep a session on a server. Any other reason names session state.
inline constexpr std::string_view bound_by_transaction = "a transaction";
inline constexpr std::string_view bound_by_statement = "a statement";
inline constexpr std::string_view bound_by_check = "a deferred session state check";

/// Describes a session for SHOW and REST: its client, its activity, and what keeps it on a server.
session_facts facts_of(const session_state& session);

}  // namespace pgtorii::core
