// Reserves a released connection for the session that has advanced a sequence there,
// because currval() and lastval() work only on that connection.

#include "core/session/parts/lease.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <utility>

namespace pgtorii::core {

/// They are asked for in another transaction than they were taken in. This time they may be gone,
/// since another session has had the link: it shall not happen again.
void lease::note_numbers_missed()
{
    if (!cluster_->links.keep_numbers(*client_.pool)) return;
    client_.log(config::message_level::log,
                fmt::format("currval() or lastval() was called in a later transaction: sessions of "
                            "user \"{}\" in database \"{}\" keep their server connection for a "
                            "moment after they have advanced a sequence",
                            client_.user(), client_.database()));
}

/// Nothing shows in advance that an application will call currval(), so the first values of a pool
/// are reserved on trial.
void lease::note_sequence_advanced()
{
    constexpr unsigned trial_count = 16;
    auto& trials = client_.pool->sequence_trials;
    if (client_.pool->keeps_numbers || trials >= trial_count || reservation_.is_new()) return;
    ++trials;
    reservation_.begin(false);
}

bool lease::count_discard_for_call()
{
    constexpr std::uint8_t many = 8;
    if (discards_for_calls_ == many) return true;
    ++discards_for_calls_;
    return false;
}

/// The links go. For whom they are kept, since a program that asks for its numbers does so soon:
/// this session, or nobody.
session_key lease::keeper_of_numbers()
{
    for (const auto& link : links) {
        if (!link->residue.remove(residue::own_sequences)) continue;
        has_left_numbers_ = true;
        link->numbers_version = ++numbers_version_;
        if (client_.pool->keeps_numbers) reservation_.begin(true);
    }
    if (!keeps_numbers()) return {};
    reservation_.note_release(is_slot_contended());
    if (cluster_->paused && is_paused()) reservation_.end();
    return keeps_numbers() ? client_.identity() : session_key{};
}

/// When others wait for links, those that are kept for this session are kept for a moment only.
void lease::bound_keeping()
{
    if (!keeps_numbers()) return;
    auto& keeping = seldom().keeping;
    if (!keeping) keeping = std::make_unique<runtime::deadline>(client_.events, event_keeping);
    cluster_->loop.arm(*keeping, fixed_limits.currval_reservation);
}

void lease::end_reservation()
{
    if (keeps_numbers()) cluster_->idle.end_keeping(*client_.pool, client_.identity());
    reservation_.end();
    if (seldom_) seldom_->keeping.reset();
}

/// DISCARD ALL has run, or the session ends.
void lease::forget_numbers()
{
    end_reservation();
    has_left_numbers_ = false;
    for (const auto& link : links) link->residue.remove(residue::own_sequences);
}

}  // namespace pgtorii::core
