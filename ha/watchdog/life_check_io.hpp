#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/runtime/tls_context.hpp"
#include "ha/peers/member_network_io.hpp"
#include "ha/watchdog/client_port_votes.hpp"
#include "ha/watchdog/watchdog_config.hpp"

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// What keeps a member from leading although the others hear it: its clients get no answer
/// (wd_lifecheck_method = query), or its interfaces are down (wd_monitoring_interfaces_list).
/// Control thread only.
class life_check {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    /// Why this member should not lead; empty: it may.
    using listener = std::function<void(const std::string& flaw)>;

    /// `config` and `network` must outlive it.
    life_check(runtime::executor home, settings_ptr settings, const watchdog_config& config,
               member_network& network, listener tell);

    void start();
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }
    /// After a reload: for the next round.
    void reconfigure(settings_ptr settings) { settings_ = std::move(settings); }
    /// For client ports that have it.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }

private:
    runtime::awaitable<void> ask_ports();
    runtime::awaitable<void> ask_each(std::vector<const watchdog_place*> places);
    runtime::awaitable<void> ask(const watchdog_place* place);
    runtime::awaitable<void> watch_interfaces();
    void tell_others();
    void judge();

    runtime::executor home_;
    settings_ptr settings_;
    const watchdog_config& config_;
    member_network& network_;
    listener tell_;
    runtime::tls_context_ptr tls_;
    client_port_votes votes_;
    std::map<int, std::string> causes_;  // why no answer came in this round; empty: one did
    std::size_t asked_count_ = 0;        // who has not answered yet
    std::string own_cause_;              // why this member gets no answer from itself
    std::map<int, bool> needs_proxy_header_;
    std::string interface_flaw_;
    std::string flaw_;  // that was told
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
