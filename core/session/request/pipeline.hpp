#pragma once

#include "core/base/clock.hpp"
#include "core/cache/query_cache.hpp"
#include "core/session/request/client_request.hpp"
#include "core/session/request/client_stream.hpp"
#include "routing/effects/statement_effects.hpp"

#include <deque>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::core {

/// What a pipelined request does to data and to its transaction.
enum class request_effect : std::uint8_t {
    read,
    unproven_read,  ///< Not proven read-only, so it must not run twice.
    write,
    begin,
    commit,
    rollback,  ///< In the queue, also the COMMIT of a block that has only read.
};

/// A request that was sent before the current one was answered, and its analysis at that time.
struct queued_request {
    std::string messages;  ///< As the client has sent them.
    client_request request;
    routing::statement_effects effects;
    routing::decision choice;
    request_effect effect = request_effect::read;

    std::span<const std::byte> bytes() const { return std::as_bytes(std::span{messages}); }
    request_framing framing() const
    {
        return {.type = request.items.empty() ? request_framing::kind::query
                                              : request_framing::kind::extended,
                .bytes = messages.size()};
    }
};

/// The requests that have been sent on one server connection after the current request. No I/O.
///
/// The rest of the session, including the connection's queue of expected replies, learns of a
/// queued request only when it becomes the current one. Nothing else may be sent on the connection
/// while any is queued.
class pipeline {
public:
    static constexpr std::size_t request_count_max = 1024;
    static constexpr std::size_t bytes_max = 1024 * 1024;
    static constexpr std::size_t request_bytes_max = 64 * 1024;
    /// After this time the pipeline drains, so that the session does its work between requests.
    static constexpr std::chrono::milliseconds duration_max{100};

    /// `main` is the node of the session's writes. `is_in_block` means that a transaction block is
    /// open before the first request.
    pipeline(int node, int main, bool is_in_block, clock::time_point now)
        : node_(node),
          main_(main),
          began_(now),
          is_in_block_(is_in_block)
    {
    }

    int node() const { return node_; }
    int main_node() const { return main_; }
    const std::deque<queued_request>& queued() const { return queued_; }

    // Sending.
    /// Records a request that has been sent, the first one included.
    void note_sent(request_effect effect, bool replaces_unnamed, bool forces_primary_reads);
    void push(queued_request request);
    /// Lets no further request join.
    void close() { is_closed_ = true; }
    bool has_room() const
    {
        return !is_closed_ && queued_.size() < request_count_max && bytes_ < bytes_max;
    }
    /// Returns true if there is room for enough requests to be worth a system call.
    bool wants_more() const
    {
        return !is_closed_ && queued_.size() <= request_count_max / 2 && bytes_ <= bytes_max / 2;
    }
    /// Returns true once the first request has been answered.
    bool has_advanced() const { return current_.has_value(); }
    bool has_expired(clock::time_point now) const { return now - began_ >= duration_max; }
    void note_cancel() { was_canceled_ = is_closed_ = true; }
    bool was_canceled() const { return was_canceled_; }

    // The state after the last request sent.
    bool is_in_block() const { return is_in_block_; }
    bool would_commit(request_effect next) const
    {
        return next == request_effect::commit || (next == request_effect::write && !is_in_block_);
    }
    bool has_replaced_unnamed() const { return has_replaced_unnamed_; }
    /// Returns true if later reads must go to the primary, whatever their own route.
    bool forces_primary_reads() const { return forces_primary_reads_; }

    // Answering.
    /// Makes the oldest queued request the current one. The result is valid until the next call.
    queued_request& advance();
    /// Returns the current request's possible effects as analyzed when it was sent, or null for the
    /// first request.
    const routing::statement_effects* current_effects() const
    {
        return current_ ? &current_->effects : nullptr;
    }

    // Losing the connection.
    /// Removes the trailing requests that can be retried, and returns their messages. A read that
    /// precedes a write cannot be retried, because it could see that write.
    std::string take_retryable();
    /// Returns true if a queued COMMIT ends the block that is open after the current request.
    bool commits_block() const;
    /// Returns true if a queued request writes or commits.
    bool has_writes() const;

    /// Suspends the cached results of the tables that queued requests write, while this object
    /// lives.
    pending_writes& cache_guard() { return cache_guard_; }

private:
    pending_writes cache_guard_;
    std::deque<queued_request> queued_;
    std::optional<queued_request> current_;
    std::size_t bytes_ = 0;

    int node_;
    int main_;
    clock::time_point began_;
    bool is_in_block_;
    bool has_only_read_ = false;  // the open block began in this pipeline and has not written
    bool is_closed_ = false;
    bool was_canceled_ = false;
    bool has_replaced_unnamed_ = false;
    bool forces_primary_reads_ = false;
};

}  // namespace pgtorii::core
