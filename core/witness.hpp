#pragma once

#include "config/parameters/settings.hpp"
#include "core/operations.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/signals.hpp"
#include "core/watchdog_acceptor.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::core {

/// The process as `pgtorii --witness`: a member of the watchdog that votes, and has neither servers
/// nor clients. One thread. Administrators can ask it for the watchdog, and have it reload and
/// stop; it refuses what needs a server.
class witness final : public operations {
public:
    /// Returns the settings after a reload; null: the running ones stay.
    using loader = std::function<settings_ptr(const config::settings& running)>;

    /// Throws listen_failure if the other members can't reach it.
    witness(settings_ptr settings, const ha::watchdog_config& config, ha::watchdog_board& board,
            loader load_again);

    /// Takes part until a signal ends it. `ready` runs once it does.
    void run(const std::function<void()>& ready);

    const ha::cluster_view_ptr& view() const override { return view_; }
    const settings_ptr& settings() const override { return settings_; }
    const runtime::tls_contexts& tls() const override { return tls_; }
    runtime::awaitable<std::optional<census>> take_census() override;
    const figures_board& figures() const override { return figures_; }
    std::vector<node_counts> counters() const override { return {}; }
    link_counts count_links() const override { return {}; }
    query_cache* cache() const override { return nullptr; }
    std::vector<pin_board::pin> pins() const override { return {}; }
    std::vector<ha::check_statistics> check_statistics() const override { return {}; }
    std::vector<ha::failover_record> failovers() const override { return {}; }
    ha::failover_totals failover_totals() const override { return {}; }
    ha::watchdog_report watchdog() const override { return board_.get(); }
    runtime::awaitable<ha::outcome> attach(int node) override;
    runtime::awaitable<ha::outcome> detach(int node, bool gracefully) override;
    void pause(const std::string& /*database*/) override {}
    void resume(const std::string& /*database*/) override {}
    runtime::awaitable<bool> wait_until_unused(std::string database,
                                               std::function<bool()> is_wanted) override;
    const paused_databases& paused() const override { return paused_; }
    void reconnect(const std::string& /*database*/) override {}
    void end_sessions(const std::string& /*database*/) override {}
    void reload() override;
    void stop(stop_mode mode) override;
    ha::outcome rotate_log() override;
    runtime::awaitable<ha::outcome> tell_members(ha::member_order what) override;
    runtime::awaitable<ha::outcome> promote(int node,
                                            std::chrono::milliseconds until_left) override;
    runtime::awaitable<ha::outcome> recover(int node) override;
    runtime::task_group& admin_tasks() override { return admin_tasks_; }

private:
    void on_signal(signal_request request, int signal_number);
    runtime::awaitable<> tell_repeats();
    runtime::awaitable<> shut_down();

    settings_ptr settings_;
    loader load_again_;
    ha::watchdog_board& board_;
    boost::asio::io_context control_{1};
    signal_watch signals_;
    runtime::task_group tasks_;
    runtime::task_group admin_tasks_;
    ha::watchdog watchdog_;
    member_door members_;
    std::optional<stop_mode> stopping_;
    // What there is nothing of.
    ha::cluster_view_ptr view_;
    runtime::tls_contexts tls_;
    figures_board figures_{0};
    paused_databases paused_;
};

}  // namespace pgtorii::core
