#pragma once

#include <cstdint>
#include <optional>

namespace pgtorii::core {

/// The location of a client's transaction block.
enum class placement : std::uint8_t {
    none,        ///< No block is open.
    on_primary,  ///< The primary has it. A standby may have joined for reads.
    deferred,    ///< The primary's connection is checked out, but lacks BEGIN: deferred_begin.hpp.
    displaced,   ///< Its server was lost, and it has only read: displaced_transaction.hpp.
    moving,      ///< The session is checking out a connection to the next primary.
    lost,        ///< It was rolled back with its server, and the client has not ended it.
    replacing,   ///< A failed transaction is being opened in place of the lost one.
};

/// A server's ReadyForQuery switches between `none` and `on_primary`. These are the other changes.
enum class placement_event : std::uint8_t {
    defer,
    end_deferral,
    displace,
    begin_move,
    finish_move,
    lose,
    forget,
    end_lost,
    begin_replacement,
    finish_replacement,
    fail_replacement,
};

/// Returns where a transaction block is after `event`, or nullopt if the event cannot occur in the
/// state `current`.
constexpr std::optional<placement> placement_after(placement current, placement_event event)
{
    using enum placement;
    const auto when = [](bool is_legal, placement next) {
        return is_legal ? std::optional{next} : std::nullopt;
    };
    const bool has_primary = current == on_primary || current == deferred;
    switch (event) {
    case placement_event::defer: return when(current == on_primary, deferred);
    case placement_event::end_deferral: return when(current == deferred, on_primary);
    case placement_event::displace: return when(has_primary, displaced);
    case placement_event::begin_move: return when(has_primary || current == displaced, moving);
    case placement_event::finish_move: return when(current == moving, deferred);
    // This is legal in `none`, because a request may have sent BEGIN without receiving
    // ReadyForQuery.
    case placement_event::lose: return when(current != replacing, lost);
    case placement_event::forget:
        return when(current != moving && current != replacing, current == lost ? lost : none);
    case placement_event::end_lost: return when(current == lost, none);
    case placement_event::begin_replacement: return when(current == lost, replacing);
    case placement_event::finish_replacement: return when(current == replacing, on_primary);
    case placement_event::fail_replacement: return when(current == replacing, lost);
    }
    return std::nullopt;
}

}  // namespace pgtorii::core
