// Reserves a released connection for the session that has advanced a sequence there,
// because currval() and lastval() work only on that connection.

#include "core/session/parts/checkout.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <utility>

namespace pgtorii::core {

/// Called when currval() or lastval() runs in a later transaction than nextval(). Another session
/// may have used the connection in between, so the pool reserves connections from now on.
void checkout::note_late_currval()
{
    if (!cluster_->links.keep_numbers(*client_.pool)) return;
    client_.log(config::message_level::log,
                fmt::format("currval() or lastval() was called in a later transaction: sessions of "
                            "user \"{}\" in database \"{}\" keep their server connection for a "
                            "moment after they have advanced a sequence",
                            client_.user(), client_.database()));
}

/// Nothing shows in advance that an application will call currval(), so the first few nextval()
/// calls in a pool reserve their connection on trial.
void checkout::note_sequence_advanced()
{
    constexpr unsigned trial_count = 16;
    auto& trials = client_.pool->sequence_trials;
    if (client_.pool->reserves_for_currval || trials >= trial_count || reservation_.is_new())
        return;
    ++trials;
    reservation_.begin(false);
}

bool checkout::count_discard_for_call()
{
    constexpr std::uint8_t many = 8;
    if (discards_for_calls_ == many) return true;
    ++discards_for_calls_;
    return false;
}

/// Called when the connections are released. Returns this session's key if they are reserved for
/// its currval() calls, which usually follow soon. Otherwise returns an empty key.
session_key checkout::reservation_owner()
{
    for (const auto& link : links) {
        if (!link->residue.remove(residue::own_sequences)) continue;
        has_released_sequences_ = true;
        link->numbers_version = ++sequence_version_;
        if (client_.pool->reserves_for_currval) reservation_.begin(true);
    }
    if (!reserves_for_currval()) return {};
    reservation_.note_release(is_slot_contended());
    if (cluster_->paused && is_paused()) reservation_.end();
    return reserves_for_currval() ? client_.identity() : session_key{};
}

/// Starts the timer that ends the reservation if other clients are waiting.
void checkout::arm_reservation_timer()
{
    if (!reserves_for_currval()) return;
    auto& currval_timer = rare().currval_timer;
    if (!currval_timer)
        currval_timer = std::make_unique<runtime::deadline>(client_.events, event_reservation);
    cluster_->loop.arm(*currval_timer, fixed_limits.currval_reservation);
}

void checkout::end_reservation()
{
    if (reserves_for_currval()) cluster_->idle.end_keeping(*client_.pool, client_.identity());
    reservation_.end();
    if (rare_) rare_->currval_timer.reset();
}

/// Called after DISCARD ALL and at the end of the session.
void checkout::forget_sequence_values()
{
    end_reservation();
    has_released_sequences_ = false;
    for (const auto& link : links) link->residue.remove(residue::own_sequences);
}

}  // namespace pgtorii::core
