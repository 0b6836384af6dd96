#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/monitor/monitor_io.hpp"
#include "ha/patroni/patroni_api.hpp"
#include "ha/patroni/patroni_backoff.hpp"

#include <functional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// GET /cluster at one of patroni_urls, within a few seconds.
runtime::awaitable<patroni_answer> ask_patroni(runtime::executor home, std::string url,
                                               runtime::tls_context_ptr tls);

/// Returns the members and the system identifier at each of the URLs.
runtime::awaitable<std::vector<patroni_answer>> ask_each_patroni(runtime::executor home,
                                                                 std::vector<std::string> urls,
                                                                 runtime::tls_context_ptr tls);

/// Reports Patroni's leader and tags to the monitor, and passes switchovers on. Control thread
/// only.
class patroni {
public:
    using listener = std::function<void(const patroni_answer&)>;

    patroni(runtime::executor home, monitor& servers) : home_(home), servers_(servers), wake_(home)
    {
    }

    void configure(const config::settings& settings);
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }
    /// The listener gets each answer before the monitor does, and may add the members as nodes.
    void set_member_listener(listener callback) { listener_ = std::move(callback); }

    /// Polls Patroni until the task is canceled.
    runtime::awaitable<void> watch();
    /// Returns why Patroni has not made the node its leader; empty if it has.
    runtime::awaitable<std::string> switch_over(int node);

private:
    runtime::awaitable<void> refresh();
    runtime::awaitable<void> prefer_leader();
    runtime::awaitable<patroni_answer> ask(std::string url);
    runtime::awaitable<std::vector<patroni_answer>> ask_each();
    runtime::awaitable<patroni_answer> ask_any();
    runtime::awaitable<patroni_answer> ask_own_cluster();
    bool may_be_other_cluster(const patroni_answer& answer) const;
    manager_report match(std::vector<patroni_member>& members) const;
    void warn(const std::string& message, const std::string& detail, const std::string& hint);

    runtime::executor home_;
    monitor& servers_;
    runtime::tls_context_ptr tls_;
    std::vector<std::string> urls_;                         // the first is asked next
    std::vector<std::shared_ptr<address_source>> sources_;  // keep the addresses between requests
    patroni_backoff backoff_;
    clock::time_point next_leader_search_{};
    std::string answering_url_;
    std::string authorization_;
    std::vector<patroni_member> members_;
    std::vector<int> no_load_balance_;  // nodes last reported with the tag noloadbalance
    std::string warning_;               // the last warning that was logged
    std::uint64_t system_identifier_ = 0;
    listener listener_ = [](const patroni_answer&) {};
    runtime::timer wake_;
};

}  // namespace pgtorii::ha
