#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/server_survey.hpp"
#include "core/base/clock.hpp"
#include "core/process/operations.hpp"

#include <map>
#include <string>

namespace pgtorii::admin::problems {

/// Surveys each server of a replicated cluster once after its start and after each of its reloads.
/// Where a failover needs ALTER SYSTEM, it also examines the configuration files periodically.
/// Control thread only.
class survey_monitor {
public:
    /// The arguments must outlive this object.
    survey_monitor(core::operations& process, const configuration& conf)
        : process_(process),
          conf_(conf)
    {
    }

    /// Runs until it is canceled. Requires a process with a cluster.
    runtime::awaitable<> run();
    const server_surveys& surveys() const { return surveys_; }

private:
    struct attempt {
        std::string version{};  // of the server's configuration
        clock::time_point repeat_at{};
        clock::time_point files_read_at = clock::now();
        clock::time_point write_test_at{};  // when the next one is due
    };

    runtime::awaitable<> update(const ha::server_evidence& server, bool is_compared,
                                bool examines_files);
    runtime::awaitable<std::string> ask(int node, ha::sql_connection& own, std::string sql);

    core::operations& process_;
    const configuration& conf_;
    server_surveys surveys_;
    std::map<int, attempt> attempts_;
};

}  // namespace pgtorii::admin::problems
