#pragma once

#include "admin/parameters/parameter_sync.hpp"
#include "core/process/operations.hpp"

#include <map>
#include <string>

namespace pgtorii::admin::parameters {

/// With synchronize_parameters, gives the recorded values to servers that have missed or lost them.
/// In a watchdog, only the leader does. Control thread only.
class parameter_keeper {
public:
    explicit parameter_keeper(core::operations& process) : process_(process) {}

    /// Runs until the admin tasks of the process are stopped.
    void start();

private:
    runtime::awaitable<> run();
    bool is_responsible(const core::cluster_details& details) const;
    runtime::awaitable<> check(core::cluster_details details);
    runtime::awaitable<bool> update(server_session& server);
    server_session session_for(const ha::server_evidence& server) const;
    void report_failure(int node, const std::string& cause);

    core::operations& process_;
    parameter_sync sync_;
    /// The recorded values and the servers' reload times when nothing was left to do.
    std::string settled_;
    std::map<int, std::string> logged_failures_;
};

}  // namespace pgtorii::admin::parameters
