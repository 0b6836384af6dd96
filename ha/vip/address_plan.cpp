#include "ha/vip/address_plan.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;
using std::chrono::seconds;

/// The address is released at least this long before the lease ends, to leave time for the removal.
constexpr clock::duration margin_least = 600ms;
/// The time allowed for sudo, a shell and the command, which are slower than a netlink request.
constexpr clock::duration command_time = 1s;
/// The kernel removes an address up to 0.25 s after its lifetime, or 0.75 s when another address
/// has changed within the last second (measured with Linux 6.18). The safety margin of the lease
/// covers the excess.
constexpr clock::duration kernel_delay = 400ms;
/// The next step begins after this time, even if a command is still running.
constexpr clock::duration patience = 5s;
/// A command that runs for longer is killed.
constexpr std::chrono::milliseconds command_limit = 60s;
constexpr clock::duration retry_pause = 1s;
constexpr clock::duration look_pause = 2s;
constexpr int announcements = 11;  // one a second for 10 s
constexpr int tests = 3;
constexpr int lowerings = 5;

}  // namespace

std::string_view name_of(address_step step)
{
    switch (step) {
    case address_step::resting: return "resting";
    case address_step::escalating: return "escalating";
    case address_step::raising: return "raising";
    case address_step::holding: return "holding";
    case address_step::lowering: return "lowering";
    case address_step::de_escalating: return "de-escalating";
    }
    return "";
}

void address_plan::start(clock::time_point now)
{
    now_ = now;
    is_by_command_ = !config_.place;
    announces_by_command_ = !config_.place;
    has_address_ = config_.place || !config_.up_command.empty();
    if (has_address_) order(errand::first_look, {.what = address_order::kind::look});
}

void address_plan::on_lease(clock::time_point until, clock::time_point now)
{
    lease_until_ = has_lease_ ? std::max(lease_until_, until) : until;
    has_lease_ = true;
    lease_length_ = until - now;
    step(now);
}

void address_plan::give_up(clock::time_point now)
{
    has_lease_ = false;
    step(now);
}

void address_plan::step(clock::time_point now)
{
    now_ = std::max(now_, now);
    wake_at_ = clock::time_point::max();
    if (is_active() && !leads()) begin_release();
    while (advance()) {
    }
    if (leads()) wake_at_ = std::min(wake_at_, lease_until_ - margin());
}

clock::duration address_plan::margin() const
{
    if (!is_by_command_ || !has_address_) return margin_least;
    return std::clamp(lease_length_ / 3, margin_least, margin_least + command_time);
}

/// Returns the lifetime of the address, rounded down so that it expires before the lease does.
seconds address_plan::lifetime_of(clock::duration lease) const
{
    const auto left = lease - (is_by_command_ ? command_time : kernel_delay);
    return std::max(std::chrono::floor<seconds>(left), 0s);
}

/// Returns whether another step has begun.
bool address_plan::advance()
{
    switch (step_) {
    case address_step::resting: take_down(); return begin_escalation();
    case address_step::escalating: return escalate();
    case address_step::raising: return raise();
    case address_step::holding: hold(); return false;
    case address_step::lowering: return lower();
    case address_step::de_escalating: take_down(); return de_escalate();
    }
    return false;
}

bool address_plan::begin_escalation()
{
    if (!leads()) return false;
    has_failed_to_set_ = false;
    say(message_level::log, "watchdog: escalation started");
    if (config_.clears_cache) {
        say(message_level::log, "clearing all the query cache on shared memory");
        orders_.push_back({.what = address_order::kind::clear_cache});
    }
    run(errand::escalation, config_.escalation_command);
    enter(address_step::escalating);
    return true;
}

bool address_plan::escalate()
{
    if (is_running(errand::escalation)) {
        if (is_early(step_begun_ + patience)) return false;
        say(message_level::warning, "wd_escalation_command has not finished yet",
            "The escalation continues without waiting for it.");
    }
    raise_at_ = now_;
    enter(has_address_ ? address_step::raising : address_step::holding);
    return true;
}

bool address_plan::raise()
{
    const bool must_wait = is_running(errand::raise) || is_running(errand::lower);
    if (!must_wait && !is_early(raise_at_)) order_address();
    return false;
}

void address_plan::order_address()
{
    const auto lifetime = lifetime_left();
    if (lifetime < 1s) return;  // wait for the next renewal of the lease
    may_be_up_ = true;
    up_until_ = now_ + lifetime;
    if (is_by_command_)
        run(errand::raise, with_lifetime(config_.up_command, lifetime));
    else
        order(errand::raise, {.what = address_order::kind::set, .lifetime = lifetime});
}

void address_plan::hold()
{
    if (!has_address_) return;
    renew();
    announce();
    test();
    watch();
}

/// Extends the lifetime of the address. This skips some lease renewals, because the kernel notifies
/// other programs of each change.
void address_plan::renew()
{
    if (is_by_command_ && !config_.has_lifetime()) return;
    if (is_running(errand::raise) || is_early(raise_at_)) return;
    const clock::duration usual_gain = is_by_command_ ? 2s : 1s;
    const clock::duration whole = lifetime_of(lease_length_);
    // A short lifetime is renewed with the lease, or it would expire before a renewal gains a
    // second.
    const auto gain = whole > 1s ? std::min(usual_gain, whole - 1s) : 250ms;
    if (now_ + lifetime_left() >= up_until_ + gain) order_address();
}

void address_plan::announce()
{
    if (announce_left_ == 0 || is_running(errand::announce) || is_early(announce_at_)) return;
    --announce_left_;
    announce_at_ = now_ + 1s;
    if (announces_by_command_)
        run(errand::announce, config_.announce_command);
    else
        order(errand::announce, {.what = address_order::kind::announce});
}

/// The kernel answers pings to its own addresses, so listing them is as good as a ping.
void address_plan::test()
{
    if (test_left_ == 0 || is_running(errand::test) || is_running(errand::ping)) return;
    if (is_early(test_at_)) return;
    --test_left_;
    test_at_ = now_ + retry_pause;
    order(errand::test, {.what = address_order::kind::look});
}

/// Checks that the address from if_up_cmd is still present. Another program may remove it, and no
/// renewal would restore it.
void address_plan::watch()
{
    if (!is_by_command_ || is_running(errand::look) || is_early(look_at_)) return;
    look_at_ = now_ + look_pause;
    order(errand::look, {.what = address_order::kind::look});
}

void address_plan::begin_release()
{
    const bool was_late = has_lease_;
    say(message_level::log, "watchdog: de-escalation started",
        was_late ? "The lease of the leader was not renewed in time." : "");
    if (now_ >= lease_until_ && may_be_up_) {
        const auto late = std::chrono::floor<std::chrono::milliseconds>(now_ - lease_until_);
        say(message_level::warning,
            fmt::format("leader lease expired {} ms before this process noticed", late.count()),
            is_by_command_ ? "Another host may have had the virtual IP at the same time."
                           : "The kernel removed the virtual IP in time.");
    }
    // Only a new on_lease() may start another escalation.
    has_lease_ = false;
    lower_at_ = now_;
    lower_count_ = 0;
    is_de_escalated_ = false;
    enter(address_step::lowering);
}

bool address_plan::lower()
{
    take_down();
    if (may_be_up_ && is_early(lease_until_)) return false;
    enter(address_step::de_escalating);
    return true;
}

void address_plan::take_down()
{
    if (!may_be_up_ || is_running(errand::lower) || is_early(lower_at_)) return;
    if (is_by_command_ && config_.down_command.empty())
        may_be_up_ = false;  // some clouds move it when another host claims it
    else if (is_by_command_)
        run(errand::lower, config_.down_command);
    else
        order(errand::lower, {.what = address_order::kind::remove});
}

bool address_plan::de_escalate()
{
    if (!is_de_escalated_) {
        if (is_running(errand::escalation) && is_early(step_begun_ + patience)) return false;
        is_de_escalated_ = true;
        step_begun_ = now_;
        run(errand::de_escalation, config_.de_escalation_command);
    }
    if (is_running(errand::de_escalation)) {
        if (!is_early(lease_until_)) {
            say_once("wd_de_escalation_command is still running at the end of the leader lease",
                     "Another leader may have begun its escalation.");
        }
        if (!leads() || is_early(step_begun_ + patience)) return false;
    }
    enter(address_step::resting);
    return true;
}

void address_plan::on_result(std::uint64_t id, const address_result& how, clock::time_point now)
{
    const auto found = std::ranges::find(running_, id, &std::pair<std::uint64_t, errand>::first);
    if (found == running_.end()) return;
    const auto why = found->second;
    running_.erase(found);
    now_ = std::max(now_, now);
    switch (why) {
    case errand::first_look: on_first_look(how); break;
    case errand::escalation: on_escalation("watchdog escalation", how); break;
    case errand::raise: on_raised(how); break;
    case errand::announce: on_announced(how); break;
    case errand::announce_aside: break;
    case errand::test:
        // In a cloud, the address may be routed to this host without being on any of its
        // interfaces.
        if (is_by_command_ && !how.is_there)
            run(errand::ping, config_.test_command);
        else
            on_tested(how.is_there, how.is_done ? "no interface has it" : how.cause);
        break;
    case errand::ping: on_tested(how.is_done, how.cause); break;
    case errand::look: on_looked(how); break;
    case errand::lower: on_lowered(how); break;
    case errand::de_escalation: on_escalation("watchdog de-escalation", how); break;
    }
    step(now);
}

/// An address without a lifetime outlives the process that added it. Only the label distinguishes
/// it from the host's own addresses.
void address_plan::on_first_look(const address_result& how)
{
    if (!how.is_there || !how.is_permanent || step_ != address_step::resting) return;
    const bool is_ours = config_.place && !config_.place->label.empty() &&
                         config_.place->label != config_.place->device &&
                         config_.place->label == how.label;
    may_be_up_ = is_ours;
    lower_at_ = now_;
    say(message_level::warning, "virtual IP is present on this host, which is not the leader",
        is_ours ? "It was left here by an earlier run, and is removed."
                : "It may belong to the host, and is not removed.",
        is_ours ? "" : "If another program has added it, remove it there.");
}

void address_plan::on_escalation(std::string_view name, const address_result& how)
{
    constexpr std::string_view exited = "exit code ";
    if (how.is_done) {
        say(message_level::log, fmt::format("{} successful", name));
    } else if (how.cause.starts_with(exited)) {
        say(message_level::warning, fmt::format("{} command failed with exit status: {}", name,
                                                how.cause.substr(exited.size())));
    } else {
        say(message_level::warning, fmt::format("{} command exit abnormally", name), how.cause);
    }
}

void address_plan::on_raised(const address_result& how)
{
    if (!is_active() || is_running(errand::lower)) {
        // The lease ended while if_up_cmd was running, which may have added the address after its
        // removal.
        may_be_up_ = true;
        lower_at_ = now_;
        was_raised_late_ = is_running(errand::lower);
    } else if (how.is_done) {
        if (std::exchange(has_failed_to_set_, false)) failure_.clear();
        const bool was_gone = step_ == address_step::holding && !is_by_command_ && !how.is_there;
        if (was_gone) say(message_level::warning, "virtual IP has disappeared, adding it again");
        if (was_gone || step_ == address_step::raising) on_up();
    } else if (how.is_forbidden && !is_by_command_ && !config_.up_command.empty()) {
        is_by_command_ = true;
        announces_by_command_ = true;
        say(message_level::log,
            "using if_up_cmd to add the virtual IP, because pgtorii lacks the capability",
            how.cause,
            "With CAP_NET_ADMIN and CAP_NET_RAW, the kernel removes the address if pgtorii hangs "
            "or is killed.");
        enter(address_step::raising);
    } else {
        failure_ = how.cause;
        has_failed_to_set_ = true;
        up_until_ = clock::time_point::min();
        raise_at_ = now_ + retry_pause;
        say_once("watchdog escalation failed to acquire delegate IP", how.cause);
        // `ip addr add` also fails if the address is already present.
        if (is_by_command_) order(errand::look, {.what = address_order::kind::look});
    }
}

void address_plan::on_up()
{
    enter(address_step::holding);
    announce_left_ = announces_by_command_ && !config_.is_arping ? 1 : announcements;
    announce_at_ = now_;
    test_left_ = tests;
    test_at_ = now_;
    look_at_ = now_ + look_pause;
    was_seen_ = false;
    if (!announces_by_command_ && !config_.is_arping)
        run(errand::announce_aside, config_.announce_command);
}

void address_plan::on_announced(const address_result& how)
{
    if (how.is_done) return;
    say_once(fmt::format("could not announce virtual IP {} (gratuitous ARP)", config_.text),
             how.cause);
    if (!announces_by_command_) announce_at_ = now_;
    announces_by_command_ = true;
}

void address_plan::on_tested(bool answers, const std::string& cause)
{
    if (step_ != address_step::holding) return;
    if (answers) {
        test_left_ = 0;
        failure_.clear();
        say(message_level::log,
            fmt::format("successfully acquired the delegate IP:\"{}\"", config_.text),
            "'if_up_cmd' returned with success");
    } else if (test_left_ == 0) {
        failure_ = "the virtual IP does not respond";
        say_once("failed to acquire the delegate IP address",
                 fmt::format("{} does not respond: {}", config_.text, cause));
    }
}

void address_plan::on_looked(const address_result& how)
{
    if (!how.is_done) return;
    if (how.is_there) has_failed_to_set_ = false;
    if (step_ == address_step::raising && how.is_there) on_up();
    if (step_ != address_step::holding) return;
    const bool was_seen = std::exchange(was_seen_, how.is_there);
    if (!was_seen || how.is_there) return;
    say(message_level::warning, "virtual IP has disappeared, adding it again");
    raise_at_ = now_;
    enter(address_step::raising);
}

void address_plan::on_lowered(const address_result& how)
{
    if (is_running(errand::raise)) {  // the removal is repeated when that ends
        lower_at_ = clock::time_point::max();
    } else if (std::exchange(was_raised_late_, false)) {
        lower_at_ = now_;
    } else if (how.is_done) {
        may_be_up_ = false;
        failure_.clear();
        say(message_level::log,
            fmt::format("successfully released the delegate IP:\"{}\"", config_.text),
            "'if_down_cmd' returned with success");
    } else if (how.is_forbidden && !is_by_command_ && !config_.down_command.empty()) {
        is_by_command_ = true;
        lower_at_ = now_;
    } else if (has_failed_to_set_ && is_by_command_ && config_.place) {
        may_be_up_ = false;  // no interface had it: retries would only delay the next leader
    } else if (++lower_count_ < lowerings) {
        lower_at_ = now_ + retry_pause;
        say_once("watchdog de-escalation failed to bring down delegate IP", how.cause);
    } else {
        may_be_up_ = false;
        failure_ = how.cause;
        say(message_level::warning,
            fmt::format("failed to release the delegate IP:\"{}\"", config_.text), how.cause,
            "Remove the address with \"ip addr del\": another host may have it now.");
    }
}

void address_plan::enter(address_step next)
{
    step_ = next;
    step_begun_ = now_;
    said_.clear();
}

void address_plan::order(errand why, address_order what)
{
    what.id = ++last_id_;
    running_.emplace_back(what.id, why);
    orders_.push_back(std::move(what));
}

/// Orders a shell command, unless it is empty.
void address_plan::run(errand why, std::string command)
{
    if (command.empty()) return;
    order(
        why,
        {.what = address_order::kind::command, .text = std::move(command), .limit = command_limit});
}

bool address_plan::is_running(errand why) const
{
    return std::ranges::find(running_, why, &std::pair<std::uint64_t, errand>::second) !=
           running_.end();
}

/// Returns true if `due` is in the future, and schedules a wake-up for that time.
bool address_plan::is_early(clock::time_point due)
{
    if (now_ >= due) return false;
    wake_at_ = std::min(wake_at_, due);
    return true;
}

void address_plan::say(message_level level, std::string message, std::string detail,
                       std::string hint)
{
    log_.push_back({level, std::move(message), std::move(detail), std::move(hint)});
}

void address_plan::say_once(std::string message, std::string detail, std::string hint)
{
    if (said_ == message + detail) return;
    said_ = message + detail;
    say(message_level::warning, std::move(message), std::move(detail), std::move(hint));
}

}  // namespace pgtorii::ha
