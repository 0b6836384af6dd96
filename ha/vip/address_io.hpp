#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/vip/address_plan.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <string>

namespace pgtorii::ha {

/// The status of the virtual IP, for display.
struct address_report {
    address_step step = address_step::resting;
    bool is_escalated = false;  ///< This host leads, and the commands of the escalation were run.
    std::string failure{};      ///< The last error of the virtual IP, if any.
    bool has_failed_to_set = false;  ///< The last attempt to add or renew it has failed.
    /// The interface that has the address, or had it last, is cut off from the network.
    bool lacks_carrier = false;
};

/// Executes the actions of address_plan, which ties the virtual IP (delegate_ip) and its commands
/// to the leader lease. Control thread only.
class virtual_address {
public:
    /// Invalidates the whole query cache.
    using cache_clearer = std::function<void()>;

    virtual_address(boost::asio::io_context& control, const config::settings& settings,
                    cache_clearer clear_cache);

    void reconfigure(const config::settings& settings)
    {
        plan_.reconfigure(address_config_of(settings));
    }
    /// Starts the timers, and removes a leftover address. Call it before the first on_lease().
    void start();
    /// Kills running commands. Call release() first, or the address stays until its lifetime
    /// expires.
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }

    /// Reports the new end of the watchdog leader's lease. This is cheap, so call it at each
    /// renewal.
    void on_lease(clock::time_point until);
    /// Ends the lease now. The address is removed synchronously, unless if_down_cmd has to do that.
    void give_up();
    /// Like give_up(), but also waits for the de-escalation commands, until `until` at the latest.
    runtime::awaitable<void> release(clock::time_point until);

    address_report report() const;

private:
    runtime::awaitable<void> work();
    runtime::awaitable<void> watch_carrier();
    runtime::awaitable<void> run_command(address_order order);
    void execute_orders();
    void carry_out(address_order order);
    address_result result_of(const address_order& order) const;
    address_result check() const;

    runtime::executor home_;
    const address_config config_;
    cache_clearer clear_cache_;
    address_plan plan_;
    std::string device_without_carrier_;
    runtime::timer wake_;
    runtime::timer released_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
