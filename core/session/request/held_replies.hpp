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

}  // namespace pgtorii::core
