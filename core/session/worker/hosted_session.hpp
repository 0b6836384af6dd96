#pragma once

#include "core/base/clock.hpp"
#include "core/session/request/process_id_rewrite.hpp"
#include "core/statistics/census.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

// Defines how a worker sees and wakes its sessions.

namespace pgtorii::core {

class cluster_context;
struct pool;

struct lockout_order;

/// Lists the events that can wake a session.
enum session_event : std::uint32_t {
    event_client_in = 1,
    event_client_out = 2,
    event_server_in = 4,
    event_server_out = 8,
    event_pool_slot = 16,
    event_deadline = 32,
    event_cancel = 64,
    event_view = 128,
    event_end = 256,
    event_cancel_sent = 512,
    event_pause = 1024,
    event_catalog = 2048,
    event_causal = 4096,
    event_limits = 8192,
    event_session_list = 16384,
    event_login = 32768,
    event_reservation = 65536,
    event_memcached = 131072,
    event_finish = 262144,   // the session is to end after its transaction
    event_evicted = 524288,  // client_idle_limit_in_recovery has passed
    event_stop = 1048576,    // with event_end: running statements are canceled
    event_notification = 2097152,
    event_deferred = 4194304,  // a postponed BEGIN, keepalive or state check is due
};

/// The condition on a node that an administrator's command waits for.
enum class node_wait : std::uint8_t {
    transactions,  ///< A switchover: the end of transactions and of session state.
    connections,   ///< A graceful detach: the end of all server connections.
};

/// A signal to a session, as with pg_cancel_backend() and pg_terminate_backend().
enum class session_signal : std::uint8_t {
    cancel,
    terminate,
    terminate_backend,  ///< By SQL: the client gets 57P01 even during a write.
};

/// The interface of a session to its worker. Only that worker may use it.
class hosted_session {
public:
    virtual ~hosted_session() = default;
    virtual void start() = 0;
    /// Wakes the session with session_event bits.
    virtual void wake(std::uint32_t event) = 0;
    virtual void on_view_changed() = 0;
    /// Ends the session if it delays a switchover or detach of `node`, and has been idle for
    /// client_idle_limit_in_recovery.
    virtual void evict_if_idle(int node, node_wait awaited) = 0;
    /// Does nothing unless this is the session whose client was given `pid`.
    virtual void signal(std::uint32_t pid, session_signal signal) = 0;
    /// Returns nullopt for a client that has not logged in to a database.
    virtual std::optional<session_process> as_process() const = 0;
    /// Describes the session for the session list.
    virtual session_facts describe() const = 0;
    /// Returns the client's socket, or -1 once it is closed.
    virtual int socket() const = 0;
    /// Returns true if a transaction or request is open that began no later than `then`.
    virtual bool is_busy_since(clock::time_point then) const = 0;
    virtual bool is_in(const cluster_context& cluster) const = 0;
    /// Compares `database` with pool_origin::name.
    virtual bool uses_database(std::string_view database) const = 0;
    /// Ends the session if its database name no longer leads to its cluster, or to its user.
    virtual void check_definition() = 0;
    /// Ends the session if it has exceeded query_timeout or transaction_timeout.
    virtual void check_timeouts() = 0;
    /// Ends the session if the order applies to it.
    virtual void lock_out(const lockout_order& order) = 0;
    /// Ends a session that has not logged in, because another client needs its client slot.
    virtual void make_room(bool sends_error) = 0;
};

/// Holds a command of the PgBouncer-style admin console.
struct console_request {
    std::string text;
    std::string user;
    std::string client;               ///< The client's address, for the log.
    bool is_admin = false;            ///< If false, the user may only read.
    std::function<bool()> is_wanted;  ///< Returns false if the client is gone or has canceled.
};

/// Lists the paused databases; an empty name means all. Null if none is paused.
using paused_databases = std::shared_ptr<const std::set<std::string>>;

}  // namespace pgtorii::core
