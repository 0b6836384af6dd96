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

/// Something to be done on this host. Its end is told to on_result().
struct address_order {
    enum class kind : std::uint8_t {
        clear_cache,  ///< Forget all cached results of queries.
        command,      ///< Run `text` in a shell, for `limit` at most.
        set,          ///< Add the address, or renew it, for `lifetime`.
        remove,       ///< Remove the address.
        announce,     ///< Tell the neighbours who has the address.
        look,         ///< Is the address on an interface of this host?
    };
    kind what;
    std::uint64_t id = 0;
    std::string text{};
    std::chrono::milliseconds limit{};
    std::chrono::seconds lifetime{};
};

struct address_result {
    bool is_done = false;
    std::string cause{};        ///< When not.
    bool is_forbidden = false;  ///< pgtorii lacks the capability for it.
    bool is_there = false;      ///< Of `look`; of `set`: it was there before.
    bool is_permanent = false;  ///< Of `look`: the kernel will not remove the address by itself.
    std::string label{};        ///< Of `look`: the address's.
};

/// How far the virtual address is.
enum class address_step : std::uint8_t {
    resting,        ///< Not the leader.
    escalating,     ///< wd_escalation_command runs.
    raising,        ///< The address is being added.
    holding,        ///< The escalation is complete.
    lowering,       ///< The address is being removed.
    de_escalating,  ///< wd_de_escalation_command runs.
};

/// A word for operators, as "holding".
std::string_view name_of(address_step step);

/// Decides when this host has the virtual IP address, and what runs before and after. It
/// knows no socket, timer or clock: the driver tells it of the lease and does what it orders.
///
/// The address belongs to the leader's lease. The kernel gets it for what is left of the lease and
/// removes it by itself; a renewed lease renews it. When the lease is not renewed in time, or is
/// given up, the address goes first and wd_de_escalation_command runs after that. Without the
/// capability for it, or when if_up_cmd is a program of the user's own, the commands do the work.
/// No failure ends anything: it is shown, and tried again.
class address_plan {
public:
    explicit address_plan(address_config config) : config_(std::move(config)) {}

    /// Takes what a reload may change: the work around the address, not the address.
    void reconfigure(const address_config& fresh)
    {
        config_.clears_cache = fresh.clears_cache;
        config_.escalation_command = fresh.escalation_command;
        config_.de_escalation_command = fresh.de_escalation_command;
    }

    /// To be called first: an address that an earlier run has left here is removed, if its label
    /// is ours.
    void start(clock::time_point now);
    /// The leader's lease is valid, or renewed, until then.
    void on_lease(clock::time_point until, clock::time_point now);
    /// Ends the lease before its time.
    void give_up(clock::time_point now);
    void on_result(std::uint64_t order, const address_result& how, clock::time_point now);
    /// To be called at wake_at().
    void step(clock::time_point now);

    std::vector<address_order> take_orders() { return std::exchange(orders_, {}); }
    std::vector<log_text> take_log() { return std::exchange(log_, {}); }
    clock::time_point wake_at() const { return wake_at_; }

    address_step at() const { return step_; }
    /// The escalation is over, apart perhaps from an address that can't be added.
    bool is_escalated() const
    {
        return step_ == address_step::raising || step_ == address_step::holding;
    }
    /// Nothing of the last lease is left: no address, no command.
    bool is_at_rest() const { return step_ == address_step::resting && !may_be_up_; }
    /// Why the address is not there, or doesn't answer; empty: all is well.
    const std::string& failure() const { return failure_; }
    /// The last attempt to add or renew the address in this escalation has failed. An address that
    /// only ignores ping doesn't count: a firewall may be the cause.
    bool has_failed_to_set() const { return is_escalated() && has_failed_to_set_; }

private:
    enum class errand : std::uint8_t {
        first_look,
        escalation,
        raise,
        announce,
        announce_aside,
        test,
        ping,
        look,
        lower,
        de_escalation,
    };

    bool leads() const { return has_lease_ && now_ < lease_until_ - margin(); }
    bool is_active() const
    {
        return step_ == address_step::escalating || step_ == address_step::raising ||
               step_ == address_step::holding;
    }
    clock::duration margin() const;
    std::chrono::seconds lifetime_of(clock::duration lease) const;
    std::chrono::seconds lifetime_left() const { return lifetime_of(lease_until_ - now_); }

    bool advance();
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
    void take_down();
    void order_address();

    void on_raised(const address_result& how);
    void on_up();
    void on_lowered(const address_result& how);
    void on_announced(const address_result& how);
    void on_tested(bool answers, const std::string& cause);
    void on_looked(const address_result& how);
    void on_first_look(const address_result& how);
    void on_escalation(std::string_view name, const address_result& how);

    void enter(address_step next);
    void order(errand why, address_order what);
    void run(errand why, std::string command);
    bool is_running(errand why) const;
    bool is_early(clock::time_point due);
    void say(config::message_level level, std::string message, std::string detail = {},
             std::string hint = {});
    void say_once(std::string message, std::string detail = {}, std::string hint = {});

    address_config config_;
    bool has_address_ = false;  // to be added and removed
    clock::time_point now_ = clock::time_point::min();
    address_step step_ = address_step::resting;
    clock::time_point step_begun_{};

    bool has_lease_ = false;
    clock::time_point lease_until_{};
    clock::duration lease_length_{};

    bool is_by_command_ = false;  // the address comes and goes by if_up_cmd and if_down_cmd
    bool announces_by_command_ = false;
    bool may_be_up_ = false;        // to be removed when there is no lease
    clock::time_point up_until_{};  // the kernel removes it then
    clock::time_point raise_at_{};  // not before; after a failure
    clock::time_point lower_at_{};
    int lower_count_ = 0;           // in vain
    bool was_raised_late_ = false;  // while a command removed it
    bool is_de_escalated_ = false;  // wd_de_escalation_command was begun

    int announce_left_ = 0;
    clock::time_point announce_at_{};
    int test_left_ = 0;
    clock::time_point test_at_{};
    clock::time_point look_at_{};
    bool was_seen_ = false;  // on an interface of this host, added by the command
    bool has_failed_to_set_ = false;
    std::string failure_;
    std::string said_;  // by say_once

    std::uint64_t last_id_ = 0;
    std::vector<std::pair<std::uint64_t, errand>> running_;
    std::vector<address_order> orders_;
    std::vector<log_text> log_;
    clock::time_point wake_at_ = clock::time_point::max();
};

}  // namespace pgtorii::ha
