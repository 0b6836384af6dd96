#pragma once

#include "core/base/always_assert.hpp"
#include "protocol/byte_reader.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core {

/// Holds back the replies that the client must not receive yet, for a set of reasons. No I/O.
///
/// Invariants:
/// - Replies leave in the order of their arrival, except for the completion of add_completion().
/// - Without a reason, nothing but that completion is held after flush().
class held_replies {
public:
    enum reason : std::uint8_t {
        // These hold all replies.
        retry = 1,        ///< The request may be run again on another server.
        commit_mark = 2,  ///< resolve_commits: the server sends the results before it commits.
        barrier = 4,      ///< The synchronous standbys have yet to confirm a commit.
        // These hold only ReadyForQuery, which send_ready() builds afterwards.
        abort = 8,           ///< The transaction has failed on a standby, but not on the primary.
        catalog_check = 16,  ///< The server must be asked whether the catalog has changed.
        signals = 32,        ///< The request's signals have yet to reach other sessions.
    };

    void hold_for(reason why) { reasons_ |= why; }
    void end_hold(reason why) { reasons_ &= static_cast<std::uint8_t>(~why); }
    /// Returns true if any of these reasons applies.
    bool is_held_for(unsigned reasons) const { return (reasons_ & reasons) != 0; }
    bool holds_all() const { return is_held_for(retry | commit_mark | barrier); }
    std::size_t size() const { return bytes_.size(); }
    /// Returns the held replies without the completion.
    std::string_view replies() const
    {
        return std::string_view{bytes_}.substr(0, bytes_.size() - completion_bytes_);
    }

    void add(std::string_view replies)
    {
        bytes_.insert(bytes_.size() - completion_bytes_, replies);
    }
    /// Adds a CommandComplete that later replies overtake, until it is kept or dropped.
    void add_completion(std::string_view completion)
    {
        always_assert(completion_bytes_ == 0);
        bytes_ += completion;
        completion_bytes_ = completion.size();
    }
    void keep_completion() { completion_bytes_ = 0; }
    void drop_completion()
    {
        bytes_.resize(bytes_.size() - completion_bytes_);
        completion_bytes_ = 0;
    }
    /// Replaces replies().
    void replace(std::string_view other) { bytes_.replace(0, replies().size(), other); }

    /// Passes replies() to `send` and removes them, unless a reason holds them.
    template <class Send>
    void flush(Send send)
    {
        if (holds_all() || replies().empty()) return;
        send(std::as_bytes(std::span{replies()}));
        replace({});
        free_if_large();
    }
    /// Sets what the client receives in place of the reply that is being handled.
    void substitute(std::span<const std::byte> messages)
    {
        substitute_ = protocol::as_text(messages);
    }
    bool has_substitute() const { return !substitute_.empty(); }
    std::string take_substitute() { return std::exchange(substitute_, {}); }

    /// Drops all replies. The reasons remain.
    void discard()
    {
        bytes_.clear();
        completion_bytes_ = 0;
        free_if_large();
    }
    void clear()
    {
        discard();
        substitute_.clear();
        reasons_ = 0;
    }

private:
    void free_if_large()
    {
        constexpr std::size_t reused_bytes_max = 16 * 1024;
        if (bytes_.capacity() > reused_bytes_max) bytes_.shrink_to_fit();
    }

    std::string bytes_;
    std::string substitute_;
    std::size_t completion_bytes_ = 0;  // at the end of bytes_
    std::uint8_t reasons_ = 0;
};

/// Why a standby raises an error that the primary may not raise.
enum class standby_error : std::uint8_t {
    none,
    refusal,   ///< The statement cannot run during recovery.
    conflict,  ///< The statement or its connection conflicted with recovery.
};

/// Classifies an error of a standby by fields that lc_messages does not affect. `routine` is the
/// function in PostgreSQL's source that has raised the error.
standby_error classify_standby_error(std::string_view sqlstate, std::string_view routine = {});

/// Keeps a request that can be retried on another server: a read that a standby rejects or loses,
/// or a request without effects whose connection to the primary is lost. No I/O.
///
/// Invariant: the client has received no reply to a request that can be retried. Replies are held
/// until the server is certain to serve the request.
class retry_buffer {
public:
    explicit retry_buffer(held_replies& held) : held_(held) {}

    /// Resets the state at the end of a request.
    void forget();
    /// Saves the messages of a request, which makes it retryable.
    void save_request(std::span<const std::byte> messages, bool is_on_primary);
    bool can_retry() const { return stage_ == stage::on_standby || stage_ == stage::on_primary; }
    /// Ends the hold on the replies, which the caller must flush.
    void forbid_retry()
    {
        always_assert(can_retry());
        stage_ = stage::none;
        held_.end_hold(held_replies::retry);
    }
    /// Forbids the retry of a request on the primary that may have had effects.
    void forbid_retry_on_primary()
    {
        if (stage_ == stage::on_primary) give_up();
    }

    /// Schedules a retry and returns true if the error occurred only because the server is a
    /// standby.
    bool schedule_for_error(std::string_view sqlstate, std::string_view routine = {});
    /// Schedules a retry because the server connection is lost.
    void schedule() { stage_ = stage::due; }
    bool is_due() const { return stage_ == stage::due; }
    /// Starts the retry, and returns the messages to send.
    std::span<const std::byte> begin_retry();
    bool is_retrying() const { return stage_ == stage::retrying; }
    /// Returns true if a standby rejected the request because it cannot run during recovery.
    bool was_rejected_as_write() const
    {
        return stage_ == stage::retrying && was_rejected_as_write_;
    }
    std::string_view messages() const { return messages_; }
    /// Returns the text of the saved Query, or an empty string.
    std::string_view query_text() const;

private:
    enum class stage : std::uint8_t {
        none,
        on_standby,  // the request runs on a standby
        on_primary,  // the request runs on the primary
        due,
        retrying,
    };

    void give_up();

    held_replies& held_;
    std::string messages_;
    stage stage_ = stage::none;
    bool was_rejected_as_write_ = false;
};

}  // namespace pgtorii::core
