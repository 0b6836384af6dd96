#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/always_assert.hpp"
#include "protocol/message.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>

namespace pgtorii::core {

/// A piece of a client's stream that is served as one.
struct unit {
    enum class kind : std::uint8_t { none, query, extended, function_call, terminate, broken };
    kind type = kind::none;
    /// In the input buffer. Of a unit that is not whole: what is there of it.
    std::size_t bytes = 0;
    /// Else the rest streams on while it is served; the primary serves it.
    bool is_whole = true;
    /// Of an extended one: its Sync is here. Else it is a segment: up to a Flush, or to where
    /// another server has to serve.
    bool has_end = true;
};

/// Messages up to this size are kept until their unit is complete. Never below a worker's buffer,
/// so that the small kinds are always seen whole.
std::size_t whole_bytes_max(const config::settings& limits);
/// The length up to which a Query or Parse is buffered whole.
std::size_t statement_bytes_max(const config::settings& limits);

/// How much of a message that is too long to be kept is looked at: its names, and the beginning of
/// its text for the log.
inline constexpr std::size_t head_bytes_max = 4096;

/// Where the units of a client's stream begin and end. Pure: it is shown the bytes that are there,
/// and tells what to do with them.
///
/// Invariants:
/// - In whatever pieces the bytes come, the units are the same, but for those of a client that
///   pauses.
/// - The rest of a message is either passed on to a server or dropped, never both, and what follows
///   it is not looked at before.
class client_stream {
public:
    struct step {
        enum class kind : std::uint8_t {
            serve,   ///< `found` is next, or the client says goodbye.
            wait,    ///< For `bytes` in all, or at least for one more.
            drop,    ///< The first `bytes` are nobody's.
            answer,  ///< So are these, but they are the Sync behind what was dropped.
            refuse,  ///< The first message may not come.
        };
        kind what = kind::wait;
        std::size_t bytes = 0;
        unit found{};
    };

    /// `present`: all that is there. `is_in_unit`: an extended one is being served.
    step next(std::span<const std::byte> present, const config::settings& limits, bool is_in_unit);
    /// The same for what can only be the extended protocol's; `none`: wait for more.
    unit next_extended(std::span<const std::byte> present, const config::settings& limits,
                       bool is_in_unit);
    /// So much is worth waiting for then.
    static std::size_t wanted_bytes(std::size_t present, const config::settings& limits);
    /// Whole messages of a unit are there, `present` bytes, and no end of it.
    bool has_begun_unit(std::size_t present) const { return scanned_ > 0 && scanned_ == present; }
    /// Its client may wait for an error of what it has sent: that is a segment.
    void note_pause(bool is_pausing) { is_pausing_ = is_pausing; }

    /// The next so many bytes are nobody's.
    void drop(std::size_t bytes)
    {
        always_assert(passing_ == 0);
        dropping_ += static_cast<std::uint32_t>(bytes);
        scanned_ = 0;
    }
    /// How many of them are there, and go now.
    std::size_t take_dropped(std::size_t present)
    {
        const auto count = std::min<std::size_t>(dropping_, present);
        dropping_ -= static_cast<std::uint32_t>(count);
        return count;
    }
    /// The rest of a unit is not served.
    void drop_until_sync() { drops_until_sync_ = true; }
    bool drops_until_sync() const { return drops_until_sync_; }

    /// A message is passed on as it comes: so many bytes of it are still to come.
    void begin_passing(std::size_t bytes)
    {
        always_assert(dropping_ == 0);
        passing_ = static_cast<std::uint32_t>(bytes);
    }
    std::size_t passing_bytes() const { return passing_; }
    void note_passed(std::size_t count)
    {
        always_assert(count <= passing_);
        passing_ -= static_cast<std::uint32_t>(count);
    }
    /// Its server is lost.
    void drop_rest() { drop(std::exchange(passing_, 0)); }

private:
    // No message is longer than 1 GB.
    std::uint32_t scanned_ = 0;  // of an extended unit whose end has not come yet
    std::uint32_t dropping_ = 0;
    std::uint32_t passing_ = 0;
    bool drops_until_sync_ = false;
    bool is_pausing_ = false;
};

}  // namespace pgtorii::core
