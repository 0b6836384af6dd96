#pragma once

#include "admin/show/result_table.hpp"
#include "config/parameters/settings.hpp"
#include "core/cache/query_cache.hpp"
#include "core/session/worker/worker_context.hpp"
#include "core/statistics/node_counters.hpp"
#include "core/statistics/pin_board.hpp"
#include "ha/monitor/check_statistics.hpp"
#include "ha/recovery/recovery_progress.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/failover_history.hpp"
#include "ha/watchdog/watchdog_report.hpp"
#include "protocol/pg_error.hpp"
#include "routing/sql/statement_facts.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

namespace pgtorii::admin {

/// What the answers are made from. The view may be null.
struct admin_source {
    ha::cluster_view_ptr view;
    const config::settings& settings;
    std::span<const core::node_counts> counters;  ///< Index is the node id.
    int session_balanced_node = -1;               ///< -1: the session has none yet.
    std::span<const core::pin_board::pin> pins{};
    std::span<const ha::check_statistics> checks{};  ///< Index is the node id; may be shorter.
    ha::recovery_progress recovery{};
    std::span<const ha::failover_record> failovers{};  ///< The oldest first.
    const core::census* everybody = nullptr;           ///< For those commands that need it.
    ha::watchdog_report watchdog{};
    core::cache_report cache{};
    /// The one user whose statements may be shown, as it has logged in and as it is on the servers.
    /// Nullopt: an administrator asks.
    std::optional<std::pair<std::string, std::string>> viewer{};

    config::privilege asker() const
    {
        return viewer ? config::privilege::user : config::privilege::administrator;
    }
};

using show_answer = std::variant<result_table, protocol::pg_error>;

/// SHOW `name` for a name of Pgpool-II's (lower case: pool_nodes ...), in its form: columns, words
/// and formats are read by scripts.
show_answer show_pool(std::string_view name, const admin_source& source);

/// PGPOOL SHOW `name`: a parameter, a group of them, or "all".
show_answer show_parameters(std::string_view name, const config::settings& settings,
                            config::privilege asker = config::privilege::user);

/// PGPOOL SET and RESET (RESET ALL has the name "all"): makes the change in the question.
show_answer change_parameter(const core::local_commands::question& asked, config::privilege asker);

/// Answers sessions. Any thread.
class show_commands final : public core::local_commands {
public:
    show_commands(const core::node_counters& counters, const core::pin_board& pins,
                  const ha::shared_check_statistics& checks,
                  const ha::shared_recovery_progress& recovery,
                  const ha::shared_failover_history& failovers,
                  const ha::shared_watchdog_report& watchdogs)
        : counters_(counters),
          pins_(pins),
          checks_(checks),
          recovery_(recovery),
          failovers_(failovers),
          watchdogs_(watchdogs)
    {
    }

    core::census_scope census_for(const routing::statement_facts& statement) const override;
    std::optional<protocol::pg_error> answer(const question& asked,
                                             protocol::message_buffer& out) const override;

private:
    const core::node_counters& counters_;
    const core::pin_board& pins_;
    const ha::shared_check_statistics& checks_;
    const ha::shared_recovery_progress& recovery_;
    const ha::shared_failover_history& failovers_;
    const ha::shared_watchdog_report& watchdogs_;
};

}  // namespace pgtorii::admin
