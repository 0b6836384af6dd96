#pragma once

#include "core/session/parts/client.hpp"

#include <cstdint>
#include <string_view>

namespace pgtorii::core {

/// Records why a session must keep its server connections: state that is, or may be, on a server
/// and cannot be replayed.
///
/// Invariants:
/// - SHOW POOL_PINS lists a session while it is pinned or unpooled, or its state keeps its reads on
///   the primary.
/// - No state check ends a pin that lasts until DISCARD ALL.
class pinning {
public:
    /// DISCARD ALL and the session's end remove any pin; with `audit`, a state check can too.
    enum class pin_end : std::uint8_t { discard, audit };

    /// Lists the kinds of state as bits. A state check looks only for the recorded kinds.
    enum state_kind : std::uint8_t {
        temporary_tables = 1,
        listening = 2,
        advisory_locks = 4,
        held_cursors = 8,
        anything = 16,        ///< User code has run; includes settings and prepared statements.
        long_statement = 32,  ///< A prepared statement whose text was too long to be kept.
    };

    explicit pinning(client& owner) : client_(owner) {}
    ~pinning()
    {
        is_unpooled_ = false;
        unlist();
    }
    pinning(const pinning&) = delete;
    pinning& operator=(const pinning&) = delete;

    void pin(const char* reason, pin_end until, std::uint8_t state_kinds);
    void unpin();
    /// Records that the client has authenticated to one server, and keeps that connection.
    void note_unpooled();
    /// Lists in SHOW POOL_PINS a session whose reads stay on the primary. Null removes the entry.
    void list_unless_pinned(const char* reason);
    bool is_listed() const { return listed_ != nullptr; }
    /// Returns the reason that SHOW POOL_PINS displays, or null.
    const char* listed_reason() const { return listed_; }
    /// Returns why the session keeps its connections in any pool mode, or null.
    const char* pinned_by() const { return pin_; }
    bool is_pinned() const { return pin_ != nullptr; }
    /// Returns true if nothing on the primary has caused the pin. The next pin() resets that.
    bool is_pinned_by_standbys_only() const { return pin_ && is_pinned_by_standbys_; }
    void attribute_to_standbys() { is_pinned_by_standbys_ = true; }
    /// Returns true if no state check can end the pin.
    bool is_permanent() const { return is_permanent_; }
    /// Records that the cause of the pin may be gone, so that a state check is due.
    void request_check() { is_check_due_ = true; }
    void clear_check_request() { is_check_due_ = false; }
    bool is_check_due() const { return is_check_due_ && pin_ && !is_permanent_; }
    /// Returns all kinds of state recorded since the session was last unpinned.
    std::uint8_t state_kinds() const { return state_kinds_; }

    /// Records state that is certainly on the primary's connection.
    void note_state(const char* description, int node)
    {
        state_ = description;
        state_node_ = node;
    }
    void forget_state() { state_ = nullptr; }
    bool has_state() const { return state_ != nullptr; }
    /// Returns the node with that state, or -1.
    int state_node() const { return state_ ? state_node_ : -1; }

    /// Returns true if the client would notice a move to another connection. State that is merely
    /// suspected after user code does not count.
    bool is_certain() const { return state_ || is_permanent_; }
    /// Describes the state, for the error that reports its loss.
    std::string_view state_description() const { return pin_ ? pin_ : state_ ? state_ : ""; }

private:
    void list(const char* reason);
    void unlist();

    client& client_;
    const char* pin_ = nullptr;
    const char* state_ = nullptr;
    const char* listed_ = nullptr;
    int state_node_ = -1;
    std::uint8_t state_kinds_ = 0;
    bool is_permanent_ = false;
    bool is_check_due_ = false;
    bool is_pinned_by_standbys_ = false;
    bool is_unpooled_ = false;
};

}  // namespace pgtorii::core
