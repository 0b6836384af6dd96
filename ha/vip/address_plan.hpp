#pragma once

#include "core/base/clock.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/vip/address_config.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// An action for the driver, which reports the outcome to address_plan::on_result().
struct address_order {
    enum class kind : std::uint8_t {
        clear_cache,  ///< Invalidate the whole query cache.
        command,      ///< Run `text` in a shell, for `limit` at most.
        set,          ///< Add the address, or renew it, for `lifetime`.
        remove,       ///< Remove the address.
        announce,     ///< Send a gratuitous ARP or a neighbor advertisement.
        check,        ///< Check whether an interface of this host has the address.
    };
    kind what;
    std::uint64_t id = 0;
    std::string text{};
    std::chrono::milliseconds limit{};
    std::chrono::seconds lifetime{};
};

struct address_result {
    bool is_done = false;
    std::string cause{};        ///< The error, if the action failed.
    bool is_forbidden = false;  ///< pgtorii lacks the capability for it.
    bool is_present = false;    ///< The address is present; for `set`, it was already present.
    bool is_permanent = false;  ///< For `check`: the address has no lifetime.
    std::string label{};        ///< For `check`: the label of the address.
};

/// The stages of acquiring and releasing the virtual IP.
enum class address_step : std::uint8_t {
    resting,        ///< Not the leader.
    escalating,     ///< wd_escalation_command runs.
    raising,        ///< The address is being added.
    holding,        ///< The escalation is complete.
    lowering,       ///< The address is being removed.
    de_escalating,  ///< wd_de_escalation_command runs.
};

/// Returns the name for display, such as "holding".
std::string_view name_of(address_step step);

/// Decides when this host holds the virtual IP, and which commands run before and after. It uses no
/// socket, timer or clock: the driver reports the lease and executes the orders.
///
/// The address is added with the remaining lease as its lifetime, so the kernel removes it unless
/// the lease is renewed. When the lease is not renewed in time or is given up, the address is
/// removed before wd_de_escalation_command runs. If pgtorii lacks the capability, or if_up_cmd is a
/// custom program, the configured commands do the work. Failures are reported and retried, and are
/// never fatal.
class address_plan {
public:
    explicit address_plan(address_config config) : config_(std::move(config)) {}

    /// Applies the reloadable settings. The address itself cannot change.
    void reconfigure(const address_config& fresh)
    {
        config_.clears_cache = fresh.clears_cache;
        config_.escalation_command = fresh.escalation_command;
        config_.de_escalation_command = fresh.de_escalation_command;
    }

    /// Call this first. It removes an address that an earlier run has left, if that has our label.
    void start(clock::time_point now);
    /// Reports the new end of the leader lease.
    void on_lease(clock::time_point until, clock::time_point now);
    /// Ends the lease early.
    void give_up(clock::time_point now);
    void on_result(std::uint64_t order, const address_result& reply, clock::time_point now);
    /// Runs the timers. Call it at wake_at().
    void step(clock::time_point now);

    std::vector<address_order> take_orders() { return std::exchange(orders_, {}); }
    std::vector<log_text> take_log() { return std::exchange(log_, {}); }
    clock::time_point wake_at() const { return wake_at_; }

    address_step at() const { return step_; }
    /// Returns true after the escalation command, even if the address could not be added.
    bool is_escalated() const
    {
        return step_ == address_step::raising || step_ == address_step::holding;
    }
    /// Returns true if the address is released and the de-escalation has finished.
    bool is_released() const { return step_ == address_step::resting && !may_be_up_; }
    /// Returns why the address is missing or does not respond, or an empty string.
    const std::string& failure() const { return failure_; }
    /// The last attempt to add or renew the address in this escalation has failed. An address that
    /// only ignores ping doesn't count: a firewall may be the cause.
    bool has_failed_to_set() const { return is_escalated() && has_failed_to_set_; }

private:
    /// The purpose of a running action. `raise` adds the virtual IP, and `lower` removes it.
    enum class job : std::uint8_t {
        initial_check,
        escalation,
        raise,
        announce,
        custom_announce,
        test,
        ping,
        check,
        lower,
        de_escalation,
    };

    bool holds_lease() const { return has_lease_ && now_ < lease_until_ - margin(); }
    bool is_active() const
    {
        return step_ == address_step::escalating || step_ == address_step::raising ||
               step_ == address_step::holding;
    }
    /// Returns how long before the end of the lease the virtual IP is released.
    clock::duration margin() const;
    std::chrono::seconds lifetime_of(clock::duration lease) const;
    std::chrono::seconds lifetime_left() const { return lifetime_of(lease_until_ - now_); }

    bool advance();
    /// The next functions each run one address_step. True means that another step has begun.
    bool begin_escalation();
    bool escalate();
    bool raise();
    void hold();
    bool lower();
    bool de_escalate();
    void begin_release();

    void renew();
    void announce();
    void test();
    void watch();
    void request_removal();
    void request_address();

    void on_added(const address_result& reply);
    void on_up();
    void on_removed(const address_result& reply);
    void on_announced(const address_result& reply);
    void on_tested(bool answers, const std::string& cause);
    void on_checked(const address_result& reply);
    void on_initial_check(const address_result& reply);
    void on_escalation(std::string_view name, const address_result& reply);

    void enter(address_step next);
    void order(job purpose, address_order what);
    void run(job purpose, std::string command);
    bool is_running(job purpose) const;
    bool is_early(clock::time_point due);
    void add_log(config::message_level level, std::string message, std::string detail = {},
                 std::string hint = {});
    void warn_once(std::string message, std::string detail = {}, std::string hint = {});

    address_config config_;
    bool has_address_ = false;  // a virtual IP is configured
    clock::time_point now_ = clock::time_point::min();
    address_step step_ = address_step::resting;
    clock::time_point step_begun_{};

    bool has_lease_ = false;
    clock::time_point lease_until_{};
    clock::duration lease_length_{};

    bool uses_commands_ = false;  // if_up_cmd and if_down_cmd add and remove the address
    bool announces_by_command_ = false;
    bool may_be_up_ = false;        // the address must be removed when the lease ends
    clock::time_point up_until_{};  // when the kernel removes the address
    clock::time_point add_at_{};    // the earliest next attempt to add it
    clock::time_point remove_at_{};
    int removal_failure_count_ = 0;  // failed attempts to remove it
    bool was_added_late_ = false;    // it was added while if_down_cmd was running
    bool is_de_escalated_ = false;   // wd_de_escalation_command was begun

    /// The remaining gratuitous ARP announcements.
    int announce_left_ = 0;
    clock::time_point announce_at_{};
    /// The remaining attempts to verify that the virtual IP responds.
    int test_left_ = 0;
    clock::time_point test_at_{};
    clock::time_point check_at_{};
    bool was_seen_ = false;  // the last check found the address that if_up_cmd added
    bool has_failed_to_set_ = false;
    std::string failure_;
    std::string last_warning_;  // the last message of warn_once()

    std::uint64_t last_id_ = 0;
    std::vector<std::pair<std::uint64_t, job>> running_;
    std::vector<address_order> orders_;
    std::vector<log_text> log_;
    clock::time_point wake_at_ = clock::time_point::max();
};

}  // namespace pgtorii::ha
