#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/always_assert.hpp"
#include "core/base/result.hpp"
#include "protocol/message.hpp"
#include "protocol/pg_error.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>

namespace pgtorii::core {

/// A client's request: a Query, a FunctionCall, or extended-protocol messages up to a Sync.
struct request_framing {
    enum class kind : std::uint8_t {
        none,
        query,
        extended,
        function_call,
        terminate,
        broken,
        over_budget,  ///< A long request must stay unread until there are `bytes` of buffer.
    };
    kind type = kind::none;
    /// The length of the part that is in the input buffer.
    std::size_t bytes = 0;
    /// If false, the request goes to the primary, and the rest is streamed as it arrives.
    bool is_whole = true;
    /// An extended request includes its Sync. If false, this is a segment that ends at a Flush, or
    /// before a message for another server.
    bool has_end = true;
};

/// Returns the size up to which messages are buffered until their request is complete. It is never
/// below a worker's buffer size, so that short message types are always seen whole.
std::size_t buffered_bytes_max(const config::settings& limits);
/// The length up to which a Query or Parse is buffered whole.
std::size_t statement_bytes_max(const config::settings& limits);

/// How many bytes are inspected of a message that is too long to buffer: its names, and the
/// beginning of its text for the log.
inline constexpr std::size_t head_bytes_max = 4096;

/// Finds the boundaries of requests in a client's input. No I/O: the caller passes the buffered
/// bytes, and gets the next action.
///
/// Invariants:
/// - The requests do not depend on how the input is fragmented, unless the client pauses.
/// - The rest of a message is either forwarded or dropped, never both. Later messages are not
///   inspected until then.
class client_stream {
public:
    struct step {
        enum class kind : std::uint8_t {
            serve,   ///< `found` is the next request, or a Terminate.
            wait,    ///< Read up to `bytes` in total, or at least one more byte.
            drop,    ///< Discard the first `bytes`.
            answer,  ///< Discard a Sync of length `bytes`, and send ReadyForQuery.
            refuse,  ///< The first message violates the protocol.
        };
        kind what = kind::wait;
        std::size_t bytes = 0;
        request_framing found{};
    };

    /// `buffered` is all buffered input. `is_in_request` means that an extended request is in
    /// progress.
    step next(std::span<const std::byte> buffered, const config::settings& limits,
              bool is_in_request);
    /// Returns the buffered extended-protocol messages up to a Sync or a Flush. The type `none`
    /// means that more input is needed.
    request_framing next_extended(std::span<const std::byte> buffered,
                                  const config::settings& limits, bool is_in_request);
    /// Returns how many bytes to read in total after next_extended() has returned `none`.
    static std::size_t wanted_bytes(std::size_t buffered, const config::settings& limits);
    /// Returns true if the input consists of complete messages of an unfinished request.
    bool has_partial_request(std::size_t buffered) const
    {
        return scanned_ > 0 && scanned_ == buffered;
    }
    /// A client that pauses may be waiting for an error, so the messages received so far are served
    /// without the rest of the request.
    void note_client_pause(bool has_client_paused) { has_client_paused_ = has_client_paused; }

    /// Says how the wait of a request for request_memory_max has ended; see admit_request().
    enum class admission : std::uint8_t { none, has_slot, timed_out, queue_full, canceled };
    void admit(admission how) { admission_ = how; }
    admission admitted() const { return admission_; }

    /// Discards the next `bytes` of input.
    void drop(std::size_t bytes)
    {
        always_assert(streaming_ == 0);
        dropping_ += static_cast<std::uint32_t>(bytes);
        scanned_ = 0;
    }
    /// Returns how many of the buffered bytes the caller must discard now.
    std::size_t take_dropped(std::size_t buffered)
    {
        const auto count = std::min<std::size_t>(dropping_, buffered);
        dropping_ -= static_cast<std::uint32_t>(count);
        return count;
    }
    /// Discards the rest of the current request.
    void drop_until_sync() { drops_until_sync_ = true; }
    bool drops_until_sync() const { return drops_until_sync_; }

    /// Records that pgtorii has put a Sync into the input, to serve the start of a request by
    /// itself.
    void note_inserted_sync() { has_inserted_sync_ = true; }
    bool has_inserted_sync() const { return has_inserted_sync_; }
    /// Called for each ReadyForQuery. Returns false if it answers an inserted Sync, and so is not
    /// for the client. After an error, the rest of the client's request is then discarded.
    bool end_request(bool has_failed)
    {
        if (!has_inserted_sync_) [[likely]]
            return true;
        has_inserted_sync_ = false;
        drops_until_sync_ = has_failed;
        return false;
    }

    /// Starts streaming a message of which `bytes` have yet to arrive.
    void begin_streaming(std::size_t bytes)
    {
        always_assert(dropping_ == 0);
        streaming_ = static_cast<std::uint32_t>(bytes);
    }
    std::size_t streaming_bytes() const { return streaming_; }
    void note_streamed(std::size_t count)
    {
        always_assert(count <= streaming_);
        streaming_ -= static_cast<std::uint32_t>(count);
    }
    /// Discards the rest of a streamed message whose server connection is lost.
    void drop_rest() { drop(std::exchange(streaming_, 0)); }

private:
    // 32 bits suffice, because no message is longer than 1 GB.
    std::uint32_t scanned_ = 0;  // bytes already scanned of an unfinished extended request
    /// Bytes yet to be discarded, and bytes of a long message yet to be forwarded.
    std::uint32_t dropping_ = 0;
    std::uint32_t streaming_ = 0;
    bool drops_until_sync_ = false;
    bool has_inserted_sync_ = false;
    /// The client has stopped sending in the middle of a request.
    bool has_client_paused_ = false;
    admission admission_ = admission::none;
};

/// How long a client may be silent, and by which parameter.
struct idle_limit {
    enum class kind : std::uint8_t {
        none,         ///< For ever.
        client,       ///< client_idle_limit: whatever the session has open.
        transaction,  ///< idle_in_transaction_timeout.
        recovery,     ///< client_idle_limit_in_recovery.
    };
    kind what = kind::none;
    std::chrono::seconds length{};
};

/// The limit that is reached first. `in_transaction`: the session keeps a transaction open, a
/// failed one or that of an unfinished request included. As in PgBouncer, client_idle_limit spares
/// a client of a defined name while it has a server connection.
idle_limit idle_limit_of(const config::settings& settings, bool in_transaction,
                         config::pool_mode mode = config::pool_mode::session);

/// What a client is told whose session ends by `limit`. client_idle_limit has Pgpool-II's text and
/// SQLSTATE, idle_in_transaction_timeout PostgreSQL's.
protocol::pg_error idle_limit_error(const idle_limit& limit);

/// protocol::check_client_header, where no message may be longer than `length_max`, whatever its
/// type.
[[nodiscard]] error_code check_message_size(protocol::frame_header header, std::int64_t length_max);

/// Whether sessions that are idle now have other limits after a reload.
bool has_other_idle_limits(const config::settings& before, const config::settings& after);

}  // namespace pgtorii::core
