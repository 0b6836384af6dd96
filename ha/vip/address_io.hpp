#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "ha/vip/address_plan.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <string>

namespace pgtorii::ha {

/// The state of the virtual address, for users.
struct address_report {
    address_step step = address_step::resting;
    bool is_escalated = false;  ///< This host leads, and the commands of the escalation were run.
    std::string failure{};      ///< Why the address is not there; empty: all is well.
    bool has_failed_to_set = false;  ///< See address_plan::has_failed_to_set().
};

/// Carries out what address_plan orders: the virtual IP address (delegate_ip) and the commands
/// around it belong to the leader's lease. Control thread only.
class virtual_address {
public:
    /// Forgets all cached results of queries.
    using cache_clearer = std::function<void()>;

    virtual_address(boost::asio::io_context& control, const config::settings& settings,
                    cache_clearer clear_cache);

    void reconfigure(const config::settings& settings)
    {
        plan_.reconfigure(address_config_of(settings));
    }
    /// Before the first lease.
    void start();
    /// Ends commands that run. An address that is still there goes with its lifetime: call
    /// release() first.
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }

    /// The lease is valid, or renewed, until then. Cheap: to be called with each renewal.
    void on_lease(clock::time_point until);
    /// Ends the lease now. The address is gone when it returns, unless if_down_cmd has to do that.
    void give_up();
    /// The same; returns when the commands of the de-escalation have ended, too, or at `until`.
    runtime::awaitable<void> release(clock::time_point until);

    address_report report() const;

private:
    runtime::awaitable<void> work();
    runtime::awaitable<void> run_command(address_order what);
    void obey();
    void carry_out(address_order what);
    address_result result_of(const address_order& what) const;
    address_result look() const;

    runtime::executor home_;
    const address_config config_;
    cache_clearer clear_cache_;
    address_plan plan_;
    runtime::timer wake_;
    runtime::timer rested_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
