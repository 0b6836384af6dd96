#pragma once

#include "core/base/clock.hpp"
#include "core/state/census.hpp"

#include <cstdint>
#include <string_view>

namespace pgtorii::core {

class cluster_context;

/// What may wake a session.
enum session_event : std::uint32_t {
    event_client_in = 1,
    event_client_out = 2,
    event_link_in = 4,
    event_link_out = 8,
    event_turn = 16,
    event_deadline = 32,
    event_cancel = 64,
    event_view = 128,
    event_end = 256,
    event_cancel_sent = 512,
    event_pause = 1024,
    event_catalog = 2048,
    event_causal = 4096,
    event_limits = 8192,
    event_census = 16384,
    event_login = 32768,
    event_keeping = 65536,
    event_shared = 131072,
    event_finish = 262144,   // the session is to end after its transaction
    event_evicted = 524288,  // client_idle_limit_in_recovery has passed
    event_stop = 1048576,    // with event_end: the process stops
};

/// What an administrator's command waits for at a node.
enum class node_wait : std::uint8_t {
    transactions,  ///< A switchover: the end of transactions and of session state.
    connections,   ///< A graceful detach: the end of all links.
};

/// A session as its home knows it. Home worker only.
class hosted_session {
public:
    virtual ~hosted_session() = default;
    virtual void start() = 0;
    /// Something that it waits for has happened.
    virtual void wake(std::uint32_t event) = 0;
    virtual void on_view_changed() = 0;
    /// Ends the session if it holds up this wait, and is past client_idle_limit_in_recovery.
    virtual void evict_if_idle(int node, node_wait awaited) = 0;
    /// For a census.
    virtual session_facts facts_now() const = 0;
    virtual bool is_in(const cluster_context& cluster) const = 0;
    virtual bool is_of(std::string_view database) const = 0;
    /// It has not logged in, and another client wants its place.
    virtual void make_room(bool is_told) = 0;
    virtual bool has_place_since(clock::time_point then) const = 0;
};

}  // namespace pgtorii::core
