#include "ha/vip/address_plan.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;
using std::chrono::seconds;

/// The virtual IP is released at least this long before the leader lease ends, to leave time for
/// the removal.
constexpr clock::duration release_margin_min = 600ms;
/// The time allowed for sudo, a shell and the command, which are slower than a netlink request.
constexpr clock::duration command_time = 1s;
/// The kernel removes an address up to 0.25 s after its lifetime, or 0.75 s when another address
/// has changed within the last second (measured with Linux 6.18). The safety margin of the lease
/// covers the excess.
constexpr clock::duration kernel_delay = 400ms;
/// The next step begins after this time, even if a command is still running.
constexpr clock::duration command_wait_timeout = 5s;
/// A command that runs for longer is killed.
constexpr std::chrono::milliseconds command_kill_timeout = 60s;
constexpr clock::duration address_retry_delay = 1s;
constexpr clock::duration address_check_period = 2s;
constexpr int announcement_count = 11;  // one a second for 10 s
constexpr int test_attempt_count = 3;
constexpr int removal_attempt_count = 5;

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
    uses_commands_ = !config_.binding;
    announces_by_command_ = !config_.binding;
    has_address_ = config_.binding || !config_.up_command.empty();
    if (has_address_) order(job::initial_check, {.what = address_order::kind::check});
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
    if (is_active() && !holds_lease()) begin_release();
    while (advance()) {
    }
    if (holds_lease()) wake_at_ = std::min(wake_at_, lease_until_ - margin());
}

clock::duration address_plan::margin() const
{
    if (!uses_commands_ || !has_address_) return release_margin_min;
    return std::clamp(lease_length_ / 3, release_margin_min, release_margin_min + command_time);
}

/// Returns the lifetime of the address, rounded down so that it expires before the lease does.
seconds address_plan::lifetime_of(clock::duration lease) const
{
    const auto left = lease - (uses_commands_ ? command_time : kernel_delay);
    return std::max(std::chrono::floor<seconds>(left), 0s);
}

/// Runs the current stage of acquiring or releasing the virtual IP. Returns whether another stage
/// has begun.
bool address_plan::advance()
{
    switch (step_) {
    case address_step::resting: request_removal(); return begin_escalation();
    case address_step::escalating: return escalate();
    case address_step::raising: return raise();
    case address_step::holding: hold(); return false;
    case address_step::lowering: return lower();
    case address_step::de_escalating: request_removal(); return de_escalate();
    }
    return false;
}

bool address_plan::begin_escalation()
{
    if (!holds_lease()) return false;
    has_failed_to_set_ = false;
    add_log(message_level::log, "watchdog: escalation started");
    if (config_.clears_cache) {
        add_log(message_level::log, "clearing all the query cache on shared memory");
        orders_.push_back({.what = address_order::kind::clear_cache});
    }
    run(job::escalation, config_.escalation_command);
    enter(address_step::escalating);
    return true;
}

bool address_plan::escalate()
{
    if (is_running(job::escalation)) {
        if (is_early(step_begun_ + command_wait_timeout)) return false;
        add_log(message_level::warning, "wd_escalation_command has not finished yet",
                "The escalation continues without waiting for it.");
    }
    add_at_ = now_;
    enter(has_address_ ? address_step::raising : address_step::holding);
    return true;
}

bool address_plan::raise()
{
    const bool must_wait = is_running(job::raise) || is_running(job::lower);
    if (!must_wait && !is_early(add_at_)) request_address();
    return false;
}

void address_plan::request_address()
{
    const auto lifetime = lifetime_left();
    if (lifetime < 1s) return;  // wait for the next renewal of the lease
    may_be_up_ = true;
    up_until_ = now_ + lifetime;
    if (uses_commands_)
        run(job::raise, with_lifetime(config_.up_command, lifetime));
    else
        order(job::raise, {.what = address_order::kind::set, .lifetime = lifetime});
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
    if (uses_commands_ && !config_.has_lifetime()) return;
    if (is_running(job::raise) || is_early(add_at_)) return;
    const clock::duration usual_gain = uses_commands_ ? 2s : 1s;
    const clock::duration full_lifetime = lifetime_of(lease_length_);
    // Renew only if that extends the address's lifetime by `gain`. A short lifetime needs a small
    // gain, or it would expire first.
    const auto gain = full_lifetime > 1s ? std::min(usual_gain, full_lifetime - 1s) : 250ms;
    if (now_ + lifetime_left() >= up_until_ + gain) request_address();
}

void address_plan::announce()
{
    if (announce_left_ == 0 || is_running(job::announce) || is_early(announce_at_)) return;
    --announce_left_;
    announce_at_ = now_ + 1s;
    if (announces_by_command_)
        run(job::announce, config_.announce_command);
    else
        order(job::announce, {.what = address_order::kind::announce});
}

/// Verifies that the virtual IP responds. The kernel answers pings to its own addresses, so listing
/// them is as good as a ping.
void address_plan::test()
{
    if (test_left_ == 0 || is_running(job::test) || is_running(job::ping)) return;
    if (is_early(test_at_)) return;
    --test_left_;
    test_at_ = now_ + address_retry_delay;
    order(job::test, {.what = address_order::kind::check});
}

/// Checks that the address from if_up_cmd is still present. Another program may remove it, and no
/// renewal would restore it.
void address_plan::watch()
{
    if (!uses_commands_ || is_running(job::check) || is_early(check_at_)) return;
    check_at_ = now_ + address_check_period;
    order(job::check, {.what = address_order::kind::check});
}

void address_plan::begin_release()
{
    const bool was_late = has_lease_;
    add_log(message_level::log, "watchdog: de-escalation started",
            was_late ? "The lease of the leader was not renewed in time." : "");
    if (now_ >= lease_until_ && may_be_up_) {
        const auto late = std::chrono::floor<std::chrono::milliseconds>(now_ - lease_until_);
        add_log(message_level::warning,
                fmt::format("leader lease expired {} ms before this process noticed", late.count()),
                uses_commands_ ? "Another host may have had the virtual IP at the same time."
                               : "The kernel removed the virtual IP in time.");
    }
    // Forget the lease, so that only a new on_lease() can acquire the virtual IP again.
    has_lease_ = false;
    remove_at_ = now_;
    removal_failure_count_ = 0;
    is_de_escalated_ = false;
    enter(address_step::lowering);
}

bool address_plan::lower()
{
    request_removal();
    if (may_be_up_ && is_early(lease_until_)) return false;
    enter(address_step::de_escalating);
    return true;
}

void address_plan::request_removal()
{
    if (!may_be_up_ || is_running(job::lower) || is_early(remove_at_)) return;
    if (uses_commands_ && config_.down_command.empty())
        may_be_up_ = false;  // nothing to run: some clouds move the address when it is claimed
    else if (uses_commands_)
        run(job::lower, config_.down_command);
    else
        order(job::lower, {.what = address_order::kind::remove});
}

bool address_plan::de_escalate()
{
    if (!is_de_escalated_) {
        if (is_running(job::escalation) && is_early(step_begun_ + command_wait_timeout))
            return false;
        is_de_escalated_ = true;
        step_begun_ = now_;
        run(job::de_escalation, config_.de_escalation_command);
    }
    if (is_running(job::de_escalation)) {
        if (!is_early(lease_until_)) {
            warn_once("wd_de_escalation_command is still running at the end of the leader lease",
                      "Another leader may have begun its escalation.");
        }
        if (!holds_lease() || is_early(step_begun_ + command_wait_timeout)) return false;
    }
    enter(address_step::resting);
    return true;
}

void address_plan::on_result(std::uint64_t id, const address_result& reply, clock::time_point now)
{
    const auto found = std::ranges::find(running_, id, &std::pair<std::uint64_t, job>::first);
    if (found == running_.end()) return;
    const auto purpose = found->second;
    running_.erase(found);
    now_ = std::max(now_, now);
    switch (purpose) {
    case job::initial_check: on_initial_check(reply); break;
    case job::escalation: on_escalation("watchdog escalation", reply); break;
    case job::raise: on_added(reply); break;
    case job::announce: on_announced(reply); break;
    case job::custom_announce: break;
    case job::test:
        // In a cloud, the address may be routed to this host without being on any of its
        // interfaces.
        if (uses_commands_ && !reply.is_present)
            run(job::ping, config_.test_command);
        else
            on_tested(reply.is_present, reply.is_done ? "no interface has it" : reply.cause);
        break;
    case job::ping: on_tested(reply.is_done, reply.cause); break;
    case job::check: on_checked(reply); break;
    case job::lower: on_removed(reply); break;
    case job::de_escalation: on_escalation("watchdog de-escalation", reply); break;
    }
    step(now);
}

/// Handles a virtual IP that is already present at startup. An address without a lifetime outlives
/// the process that added it. Only the label distinguishes it from the host's own addresses.
void address_plan::on_initial_check(const address_result& reply)
{
    if (!reply.is_present || !reply.is_permanent || step_ != address_step::resting) return;
    const bool is_ours = config_.binding && !config_.binding->label.empty() &&
                         config_.binding->label != config_.binding->device &&
                         config_.binding->label == reply.label;
    may_be_up_ = is_ours;
    remove_at_ = now_;
    add_log(message_level::warning, "virtual IP is present on this host, which is not the leader",
            is_ours ? "It was left here by an earlier run, and is removed."
                    : "It may belong to the host, and is not removed.",
            is_ours ? "" : "If another program has added it, remove it there.");
}

void address_plan::on_escalation(std::string_view name, const address_result& reply)
{
    constexpr std::string_view exited = "exit code ";
    if (reply.is_done) {
        add_log(message_level::log, fmt::format("{} successful", name));
    } else if (reply.cause.starts_with(exited)) {
        add_log(message_level::warning, fmt::format("{} command failed with exit status: {}", name,
                                                    reply.cause.substr(exited.size())));
    } else {
        add_log(message_level::warning, fmt::format("{} command exit abnormally", name),
                reply.cause);
    }
}

void address_plan::on_added(const address_result& reply)
{
    if (!is_active() || is_running(job::lower)) {
        // The lease ended while if_up_cmd was running, which may have added the address after its
        // removal.
        may_be_up_ = true;
        remove_at_ = now_;
        was_added_late_ = is_running(job::lower);
    } else if (reply.is_done) {
        if (std::exchange(has_failed_to_set_, false)) failure_.clear();
        const bool was_gone =
            step_ == address_step::holding && !uses_commands_ && !reply.is_present;
        if (was_gone)
            add_log(message_level::warning, "virtual IP has disappeared, adding it again");
        if (was_gone || step_ == address_step::raising) on_up();
    } else if (reply.is_forbidden && !uses_commands_ && !config_.up_command.empty()) {
        uses_commands_ = true;
        announces_by_command_ = true;
        add_log(
            message_level::log,
            "using if_up_cmd to add the virtual IP, because pgtorii lacks the capability",
            reply.cause,
            "With CAP_NET_ADMIN and CAP_NET_RAW, the kernel removes the address if pgtorii hangs "
            "or is killed.");
        enter(address_step::raising);
    } else {
        failure_ = reply.cause;
        has_failed_to_set_ = true;
        up_until_ = clock::time_point::min();
        add_at_ = now_ + address_retry_delay;
        warn_once("watchdog escalation failed to acquire delegate IP", reply.cause);
        // Check the interfaces, because `ip addr add` also fails if the address is already present.
        if (uses_commands_) order(job::check, {.what = address_order::kind::check});
    }
}

void address_plan::on_up()
{
    enter(address_step::holding);
    announce_left_ = announces_by_command_ && !config_.is_arping ? 1 : announcement_count;
    announce_at_ = now_;
    test_left_ = test_attempt_count;
    test_at_ = now_;
    check_at_ = now_ + address_check_period;
    was_seen_ = false;
    if (!announces_by_command_ && !config_.is_arping)
        run(job::custom_announce, config_.announce_command);
}

void address_plan::on_announced(const address_result& reply)
{
    if (reply.is_done) return;
    warn_once(fmt::format("could not announce virtual IP {} (gratuitous ARP)", config_.text),
              reply.cause);
    if (!announces_by_command_) announce_at_ = now_;
    announces_by_command_ = true;
}

void address_plan::on_tested(bool answers, const std::string& cause)
{
    if (step_ != address_step::holding) return;
    if (answers) {
        test_left_ = 0;
        failure_.clear();
        add_log(message_level::log,
                fmt::format("successfully acquired the delegate IP:\"{}\"", config_.text),
                "'if_up_cmd' returned with success");
    } else if (test_left_ == 0) {
        failure_ = "the virtual IP does not respond";
        warn_once("failed to acquire the delegate IP address",
                  fmt::format("{} does not respond: {}", config_.text, cause));
    }
}

void address_plan::on_checked(const address_result& reply)
{
    if (!reply.is_done) return;
    if (reply.is_present) has_failed_to_set_ = false;
    if (step_ == address_step::raising && reply.is_present) on_up();
    if (step_ != address_step::holding) return;
    const bool was_seen = std::exchange(was_seen_, reply.is_present);
    if (!was_seen || reply.is_present) return;
    add_log(message_level::warning, "virtual IP has disappeared, adding it again");
    add_at_ = now_;
    enter(address_step::raising);
}

void address_plan::on_removed(const address_result& reply)
{
    if (is_running(job::raise)) {  // still being added, so remove it again afterwards
        remove_at_ = clock::time_point::max();
    } else if (std::exchange(was_added_late_, false)) {
        remove_at_ = now_;
    } else if (reply.is_done) {
        may_be_up_ = false;
        failure_.clear();
        add_log(message_level::log,
                fmt::format("successfully released the delegate IP:\"{}\"", config_.text),
                "'if_down_cmd' returned with success");
    } else if (reply.is_forbidden && !uses_commands_ && !config_.down_command.empty()) {
        uses_commands_ = true;
        remove_at_ = now_;
    } else if (has_failed_to_set_ && uses_commands_ && config_.binding) {
        may_be_up_ = false;  // no interface had it: retries would only delay the next leader
    } else if (++removal_failure_count_ < removal_attempt_count) {
        remove_at_ = now_ + address_retry_delay;
        warn_once("watchdog de-escalation failed to bring down delegate IP", reply.cause);
    } else {
        may_be_up_ = false;
        failure_ = reply.cause;
        add_log(message_level::warning,
                fmt::format("failed to release the delegate IP:\"{}\"", config_.text), reply.cause,
                "Remove the address with \"ip addr del\": another host may have it now.");
    }
}

void address_plan::enter(address_step next)
{
    step_ = next;
    step_begun_ = now_;
    last_warning_.clear();
}

void address_plan::order(job purpose, address_order what)
{
    what.id = ++last_id_;
    running_.emplace_back(what.id, purpose);
    orders_.push_back(std::move(what));
}

/// Schedules a shell command, unless it is empty.
void address_plan::run(job purpose, std::string command)
{
    if (command.empty()) return;
    order(purpose, {.what = address_order::kind::command,
                    .text = std::move(command),
                    .limit = command_kill_timeout});
}

bool address_plan::is_running(job purpose) const
{
    return std::ranges::contains(running_, purpose, &std::pair<std::uint64_t, job>::second);
}

/// Returns true if `due` is in the future, and schedules a wake-up for that time.
bool address_plan::is_early(clock::time_point due)
{
    if (now_ >= due) return false;
    wake_at_ = std::min(wake_at_, due);
    return true;
}

void address_plan::add_log(message_level level, std::string message, std::string detail,
                           std::string hint)
{
    log_.push_back({level, std::move(message), std::move(detail), std::move(hint)});
}

void address_plan::warn_once(std::string message, std::string detail, std::string hint)
{
    if (last_warning_ == message + detail) return;
    last_warning_ = message + detail;
    add_log(message_level::warning, std::move(message), std::move(detail), std::move(hint));
}

}  // namespace pgtorii::ha
