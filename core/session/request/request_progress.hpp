#pragma once

#include "core/base/always_assert.hpp"
#include "core/commit/commit_wait.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>

namespace pgtorii::core {

/// How far a request has come since its first message was sent. Each request has a new one.
///
/// The client's side of a request is in one of three phases:
///
///     complete   everything has been sent, and only replies are outstanding
///     streaming  further messages go to the same server connection as they arrive
///     segmented  further messages are routed segment by segment, possibly to other nodes
///
/// A Query is complete unless its text or COPY data is still arriving. An extended request is
/// complete at its Sync. An error can reopen it, because the server skips messages up to a Sync.
class request_progress {
public:
    bool is_open_ended() const { return phase_ != phase::complete; }
    bool is_streaming() const { return phase_ == phase::streaming; }
    bool is_segmented() const { return phase_ == phase::segmented; }
    /// Returns true if the last message sent gets a ReadyForQuery without a Sync.
    bool is_query() const { return is_query_; }

    /// A Query, or the beginning of a long FunctionCall, has been sent.
    void sent_query(bool has_rest)
    {
        is_query_ = true;
        phase_ = has_rest ? phase::streaming : phase::complete;
    }
    /// The rest of the Query's text, or the end of its COPY data, has been sent or is not wanted.
    void end_query()
    {
        always_assert(is_query_);
        phase_ = phase::complete;
    }
    /// Messages of the extended protocol are about to be sent, or the server skips up to a Sync.
    void await_sync()
    {
        is_query_ = false;
        if (phase_ == phase::complete) phase_ = phase::streaming;
    }
    /// A Sync or a FunctionCall has been sent. The server ignores a Sync during COPY, and a
    /// FunctionCall after an error.
    void sent_end(bool is_ignored)
    {
        always_assert(is_open_ended());
        if (!is_ignored) phase_ = phase::complete;
    }
    /// Chooses how the rest of an extended request is served.
    void continue_in_segments(bool is_segmented)
    {
        always_assert(is_open_ended() && !is_query_);
        phase_ = is_segmented ? phase::segmented : phase::streaming;
    }
    /// The server asks for COPY data, which must go to the same connection.
    void begin_copy_in() { phase_ = phase::streaming; }
    /// The server has answered a Sync that its COPY might have ignored. As with a Query, only the
    /// rest of the current message is still sent.
    void end_failed_copy(bool has_rest) { sent_query(has_rest); }
    /// Nothing more is sent. Returns whether the client has more of the request to send.
    bool stop_sending() { return std::exchange(phase_, phase::complete) != phase::complete; }

    /// The node that serves the current part of the request, or -1.
    int node() const { return node_; }
    void send_to(int node)
    {
        always_assert(node >= 0);
        node_ = node;
        has_sent_flush_ = false;
    }
    /// Returns false if nothing has been sent since pgtorii's last Flush.
    bool take_flush() { return !std::exchange(has_sent_flush_, true); }
    /// An unanswered message changes settings or statement names that later messages depend on.
    bool has_pending_state_change() const { return has_pending_state_change_; }
    void sent_state_change()
    {
        has_pending_state_change_ = true;
        has_sent_flush_ = false;
    }
    void confirm_state_change() { has_pending_state_change_ = false; }

    bool has_failed() const { return has_failed_; }
    void fail() { has_failed_ = true; }
    /// Returns true if pgtorii has provoked an error on the primary, because the request has failed
    /// on another node.
    bool has_failed_on_main() const { return has_failed_on_main_; }
    void fail_on_main()
    {
        always_assert(has_failed_);
        has_failed_on_main_ = true;
    }
    bool take_failure_on_main() { return std::exchange(has_failed_on_main_, false); }

    /// The request has canceled or terminated another session.
    bool has_signaled() const { return has_signaled_; }
    void note_signal() { has_signaled_ = true; }
    void forget_signals() { has_signaled_ = false; }

    core::commit_wait commit_wait;

    // These independent fields record what the statements of the request have done.
    std::size_t statement_index = 0;    ///< The number of completed statements of a Query.
    bool has_effects = false;           ///< Statements of the Query change the session.
    bool pins = false;                  ///< A statement has pinned the session.
    bool is_sole_pin_cause = false;     ///< Only this request makes the session's state uncertain.
    bool may_end_failed_state = false;  ///< A statement may end a failed transaction.
    bool has_ended_transaction = false;
    bool has_executed = false;        ///< An Execute has been sent.
    bool has_embedded_query = false;  ///< A Query has come before the Sync of extended messages.
    bool awaits_bind = false;         ///< The Bind is yet to come, and the cache may answer it.
    bool has_commit_mark = false;     ///< resolve_commits has added a transaction ID query.
    bool has_sent_deferred_begin = false;  ///< A deferred BEGIN was sent before the request.
    bool has_sent_reset = false;           ///< So was a reset; see checkout/inline_reset.hpp.
    bool is_reset_undoable = false;        ///< It is part of the request's transaction.
    bool has_earlier_snapshot = false;  ///< An earlier request has taken the snapshot on a standby.
    bool has_client_flush = false;
    bool wants_early_replies = false;  ///< An Execute has followed a Flush of the client.
    bool settings_changed = false;
    bool resets_application_name = false;  ///< application_name has been reset.

private:
    enum class phase : std::uint8_t { complete, streaming, segmented };

    int node_ = -1;
    phase phase_ = phase::complete;
    bool is_query_ = false;
    bool has_sent_flush_ = false;
    bool has_pending_state_change_ = false;
    bool has_failed_ = false;
    bool has_failed_on_main_ = false;
    bool has_signaled_ = false;
};

}  // namespace pgtorii::core
