#pragma once

#include "core/session/parts/client.hpp"

#include <algorithm>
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
/// - State on the primary is recorded in every pool mode, and is forgotten only on proof.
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

    void pin(const char* reason, std::uint8_t state_kinds);
    /// Ends the pin, and the suspicion of state that has caused it.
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
    /// Returns true if no state check can end the pin.
    bool is_permanent() const { return is_permanent_; }
    /// Records that the cause of the pin may be gone, so that a state check is due.
    void request_check() { is_check_due_ = true; }
    void clear_check_request() { is_check_due_ = false; }
    bool is_check_due() const
    {
        return is_check_due_ && (pin_ || may_have_state()) && !is_permanent_;
    }
    /// Records whether a state check has left the session with state, or with doubt about it.
    void note_check(bool has_found_state) { has_found_state_ = has_found_state; }
    /// Returns true if the last check did, and the session has not been unpinned since.
    bool has_found_state() const { return has_found_state_; }
    /// Returns all kinds of state recorded since the session was last unpinned.
    std::uint8_t state_kinds() const { return state_kinds_; }

    /// Records that a statement which may leave state has been sent to the primary, `node`.
    void suspect_state(const char* description, int node, pin_end until);
    /// Takes that back for a statement that has gone to a standby, or has not run.
    void withdraw_suspicion()
    {
        if (evidence_ == evidence::unanswered) evidence_ = evidence::none;
    }
    /// Records that a statement has been answered, so that the client may rely on its effects.
    void note_answer()
    {
        if (evidence_ == evidence::unanswered) evidence_ = evidence::suspected;
    }
    /// Records state that is certainly on the primary's connection.
    void note_state(const char* description, int node)
    {
        state_ = description;
        state_node_ = static_cast<std::int16_t>(node);
        evidence_ = evidence::known;
    }
    /// Records that known state may be gone.
    void doubt_state() { evidence_ = std::min(evidence_, evidence::suspected); }
    /// Records that a state check has found nothing.
    void forget_state()
    {
        if (!is_permanent_) evidence_ = evidence::none;
    }
    bool has_state() const { return evidence_ == evidence::known; }
    /// Returns false if the primary's connection is proven to have no state that the client knows
    /// of.
    bool may_have_state() const { return evidence_ >= evidence::suspected || is_permanent_; }
    /// Any request may leave state if its effects are not analyzed: see
    /// rule_out_implicit_state().
    void note_request(clock::time_point now) { last_request_at_ = now; }
    void forget_requests() { last_request_at_ = clock::time_point::min(); }
    clock::time_point last_request_at() const { return last_request_at_; }
    /// Returns the node that has or may have state, or -1.
    int state_node() const { return evidence_ == evidence::none ? -1 : state_node_; }
    /// Describes the state, for the error that reports its loss.
    std::string_view state_description() const
    {
        return pin_ ? pin_ : evidence_ == evidence::none ? "" : state_;
    }

private:
    enum class evidence : std::uint8_t { none, unanswered, suspected, known };

    void list(const char* reason);
    void unlist();

    client& client_;
    const char* pin_ = nullptr;
    const char* state_ = nullptr;
    const char* listed_ = nullptr;
    clock::time_point last_request_at_ = clock::time_point::min();
    std::int16_t state_node_ = -1;
    std::uint8_t state_kinds_ = 0;
    bool is_permanent_ = false;
    bool is_check_due_ = false;
    bool has_found_state_ = false;
    evidence evidence_ = evidence::none;
    bool is_unpooled_ = false;
};

}  // namespace pgtorii::core
