#pragma once

#include "core/base/always_assert.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// A unit that may be run again on another server: a read on a standby, when that refuses it or is
/// lost, and on the primary what changes nothing there, when that is lost. Pure.
///
/// Invariant: a unit that may be run again has told its client nothing. What a server answers is
/// held until it is certain that it serves the unit.
class repair {
public:
    /// The unit is over, and the next one can't be run again.
    void forget();
    /// It can: these are its messages.
    void offer(std::span<const std::byte> messages, bool is_on_primary);
    bool may_run_again() const { return stage_ == stage::possible || stage_ == stage::repeatable; }
    /// It has turned out to do more than read: on the primary it may have been done.
    void forbid_repetition()
    {
        if (stage_ == stage::repeatable) stage_ = stage::none;
    }

    /// A reply for the client. False: nothing is held, and it goes out at once.
    bool takes(std::span<const std::byte> reply);
    std::size_t held_bytes() const { return held_.size(); }
    /// Its server serves the unit: what is held goes out by `send`, and there is no way back.
    template <class Send>
    void release(Send send)
    {
        always_assert(may_run_again());
        stage_ = stage::none;
        if (held_.empty()) return;
        send(std::as_bytes(std::span{held_}));
        clear(held_);
    }

    /// Whether the error only says that this server is a standby: then the unit is to be run again.
    bool is_due_by(std::string_view sqlstate, std::string_view routine = {});
    /// Its server is lost.
    void be_due() { stage_ = stage::due; }
    bool is_due() const { return stage_ == stage::due; }
    /// It is sent once more. Returns its messages.
    std::span<const std::byte> begin_again();
    bool runs_again() const { return stage_ == stage::again; }
    /// A standby has refused it since it cannot run during recovery.
    bool has_shown_write() const { return stage_ == stage::again && tells_write_; }
    std::string_view messages() const { return messages_; }
    /// Returns the text of a Query that was offered, or an empty string.
    std::string_view query_text() const;

private:
    enum class stage : std::uint8_t {
        none,
        possible,    // on a standby
        repeatable,  // on the primary
        due,
        again,
    };

    static void clear(std::string& copy);

    std::string messages_;
    std::string held_;
    stage stage_ = stage::none;
    bool tells_write_ = false;
};

}  // namespace pgtorii::core
