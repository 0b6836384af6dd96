#include "core/session/parts/sequence_values.hpp"

#include "core/base/time_limits.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

/// Called when currval() or lastval() runs in a later transaction than nextval(). Another session
/// may have used the connection in between, so the pool reserves connections from now on.
void sequence_values::note_late_currval()
{
    if (!client_.cluster().links.keep_numbers(*client_.pool)) return;
    client_.log(config::message_level::log,
                fmt::format("currval() or lastval() was called in a later transaction: sessions of "
                            "user \"{}\" in database \"{}\" keep their server connection for a "
                            "moment after they have advanced a sequence",
                            client_.user(), client_.database()));
}

/// Nothing shows in advance that an application will call currval(), so the first few nextval()
/// calls in a pool reserve their connection on trial.
void sequence_values::note_advance()
{
    constexpr unsigned trial_count = 16;
    auto& trials = client_.pool->sequence_trials;
    if (client_.pool->reserves_for_currval || trials >= trial_count || reservation_.is_new())
        return;
    ++trials;
    reservation_.begin(false);
}

/// Returns true if the session is not expected to read the values that a function call obtains.
/// They may then stay among those of other sessions, and are discarded with them before any
/// currval(). This applies only to sessions that keep alternating with others on a connection, and
/// so often lose their values anyway.
bool sequence_values::are_unwanted(const server_connection& server)
{
    constexpr std::chrono::milliseconds recently{100};
    constexpr std::uint8_t many = 8;
    if (!server.residue.has(residue::foreign_sequences) || client_.pool->reserves_for_currval ||
        client_.worker.loop.now() - server.previous_holder_left >= recently)
        return false;
    if (discard_count_ == many) return true;
    ++discard_count_;
    return false;
}

bool sequence_values::note_use(server_connection& primary, const sequence_use& use, bool is_alone)
{
    const bool is_late = primary.residue.has(residue::own_sequences)
                             ? primary.residue.has(residue::foreign_sequences)
                             : has_released_;
    if (use.reads_values && is_late && !client_.pool->reserves_for_currval) note_late_currval();
    if (use.reads_values) reservation_.note_call();
    if (use.is_likely) note_advance();
    if (use.advances) primary.residue.add(residue::own_sequences);
    if (use.is_clean_call && is_alone && are_unwanted(primary)) return false;
    return use.advances || use.reads_values;
}

session_key sequence_values::note_release(const connection_list& connections, bool may_reserve)
{
    for (const auto& server : connections) {
        if (!server->residue.remove(residue::own_sequences)) continue;
        has_released_ = true;
        server->numbers_version = ++version_;
        if (client_.pool->reserves_for_currval) reservation_.begin(true);
    }
    if (!has_reservation()) return {};
    reservation_.note_release(link_pool::has_waiters(*client_.pool));
    if (!may_reserve) reservation_.end();
    if (!has_reservation()) return {};
    if (!timer_) timer_ = std::make_unique<runtime::deadline>(client_.events, event_reservation);
    client_.worker.loop.arm(*timer_, fixed_limits.currval_reservation);
    return client_.identity();
}

std::unique_ptr<server_connection> sequence_values::take_reserved()
{
    auto kept = client_.cluster().idle.take_kept(*client_.pool, client_.identity());
    if (!kept) reservation_.end();
    return kept;
}

void sequence_values::end_reservation()
{
    if (has_reservation()) client_.cluster().idle.end_keeping(*client_.pool, client_.identity());
    reservation_.end();
    timer_.reset();
}

void sequence_values::forget(const connection_list& connections)
{
    end_reservation();
    has_released_ = false;
    for (const auto& server : connections) server->residue.remove(residue::own_sequences);
}

}  // namespace pgtorii::core
