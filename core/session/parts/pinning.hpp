#pragma once

#include "core/session/parts/client.hpp"

#include <cstdint>
#include <string_view>

namespace pgtorii::core {

/// What binds a session to its links beyond its turn: state on a server that can't be made again
/// elsewhere, or that may be there.
///
/// Invariants:
/// - The pin board lists a session exactly while it is pinned or unpooled.
/// - Who is pinned until DISCARD ALL stays so, whatever a server says.
class pinning {
public:
    /// What ends a pin: the session's end or DISCARD ALL, or also what the server says.
    enum class pin_end : std::uint8_t { discard, audit };

    /// What may be on a server, as bits: an audit looks for that alone.
    enum trace : std::uint8_t {
        temporary_tables = 1,
        listening = 2,
        advisory_locks = 4,
        held_cursors = 8,
        anything = 16,  ///< Settings and prepared statements, too: code of users has run.
    };

    explicit pinning(client& whose) : client_(whose) {}
    ~pinning()
    {
        is_unpooled_ = false;
        unlist();
    }
    pinning(const pinning&) = delete;
    pinning& operator=(const pinning&) = delete;

    void pin(const char* why, pin_end until, std::uint8_t traces);
    void unpin();
    /// The client has authenticated to one server, and keeps that link to its end.
    void note_unpooled();
    /// Why the session keeps its links, whatever the pool mode; null: it doesn't.
    const char* pinned_by() const { return pin_; }
    bool is_pinned() const { return pin_ != nullptr; }
    /// Nothing that has run on the primary is a cause. The next pin() takes that back.
    bool is_pinned_by_standbys_only() const { return pin_ && is_by_standbys_; }
    void attribute_to_standbys() { is_by_standbys_ = true; }
    /// No server is asked whether it may end.
    bool is_lasting() const { return is_lasting_; }
    /// The cause of the pin may be gone: a server knows.
    void note_doubt() { is_doubtful_ = true; }
    void note_asked() { is_doubtful_ = false; }
    bool must_be_asked_about() const { return is_doubtful_ && pin_ && !is_lasting_; }
    /// All that has been a cause since the session was free.
    std::uint8_t traces() const { return traces_; }

    /// Something is on the primary's link for certain.
    void note_state(const char* what, int node)
    {
        state_ = what;
        state_node_ = node;
    }
    void forget_state() { state_ = nullptr; }
    bool has_state() const { return state_ != nullptr; }
    /// -1: there is none.
    int state_node() const { return state_ ? state_node_ : -1; }

    /// It can't go on elsewhere as if nothing had happened. What code of users may have left, and
    /// an audit would look for, does not count.
    bool is_certain() const { return state_ || is_lasting_; }
    /// In words, for who has lost it.
    std::string_view words() const { return pin_ ? pin_ : state_ ? state_ : ""; }

private:
    void list(const char* why);
    void unlist();

    client& client_;
    const char* pin_ = nullptr;
    const char* state_ = nullptr;
    int state_node_ = -1;
    std::uint8_t traces_ = 0;
    bool is_lasting_ = false;
    bool is_doubtful_ = false;
    bool is_by_standbys_ = false;
    bool is_listed_ = false;
    bool is_unpooled_ = false;
};

}  // namespace pgtorii::core
