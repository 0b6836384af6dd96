#pragma once

#include "admin/problems/server_survey.hpp"
#include "core/base/clock.hpp"
#include "core/operations.hpp"

#include <map>
#include <string>

namespace pgtorii::admin::problems {

/// Surveys each server of a replicated cluster once after its start and after each of its reloads.
/// Control thread only.
class survey_monitor {
public:
    /// `process` must outlive this object.
    explicit survey_monitor(core::operations& process) : process_(process) {}

    /// Runs until it is canceled. Requires a process with a cluster.
    runtime::awaitable<> run();
    const server_surveys& surveys() const { return surveys_; }

private:
    struct attempt {
        std::string version{};  // of the server's configuration
        clock::time_point repeat_at{};
    };

    runtime::awaitable<> update(const ha::server_evidence& server);

    core::operations& process_;
    server_surveys surveys_;
    std::map<int, attempt> attempts_;
};

}  // namespace pgtorii::admin::problems
