#pragma once

#include "admin/problems/login_problems.hpp"
#include "admin/problems/problem_list.hpp"
#include "admin/problems/supervisor_reports.hpp"
#include "admin/problems/survey_monitor.hpp"
#include "core/process/operations.hpp"

#include <filesystem>
#include <string>
#include <vector>

namespace pgtorii::admin::problems {

/// Keeps the list of current problems of the running process, and logs its changes. Control thread
/// only.
class problem_monitor {
public:
    /// `process` and `supervisors` must outlive this object.
    problem_monitor(core::operations& process, const core::command_line& call,
                    const supervisor_reports& supervisors);

    /// Runs until the admin tasks of the process are stopped.
    void start();

    /// Recomputes the problems from the latest check results. The list is valid until the caller
    /// suspends.
    const std::vector<problem>& refresh();
    /// Returns the notices as of the last refresh().
    const std::vector<problem>& notices() const { return notices_.current(); }

    /// Returns true if no client can log in, because pool_hba.conf rejects all or users cannot be
    /// looked up. Must not be called on a witness (a watchdog node that only votes).
    bool are_logins_blocked() const;

private:
    struct lookup_plan {
        std::vector<ha::node_view> nodes;       // in the order of the attempts
        std::optional<clock::duration> period;  // nullopt: there is nothing to test
        bool has_period_of_health_check = false;
    };

    runtime::awaitable<> refresh_periodically();
    runtime::awaitable<> monitor_auth_query();
    runtime::awaitable<> follow_health_checks(core::operations::settings_ptr tested);
    lookup_plan plan_lookup_test() const;
    runtime::awaitable<> monitor_files();
    void adopt_settings();
    void report_impairment();

    core::operations& process_;
    const supervisor_reports& supervisors_;
    core::operations::settings_ptr settings_;  // the source of configuration_
    configuration configuration_;
    lookup_test lookup_;  // the result of the last auth_query test
    clock::time_point next_lookup_test_at_{};
    clock::time_point unimpaired_at_{};  // when this node was last able to serve clients
    std::string pcp_file_;
    std::optional<problem> pcp_file_error_;
    std::filesystem::space_info work_space_{};
    survey_monitor surveys_;
    problem_list list_;
    problem_list notices_;
};

}  // namespace pgtorii::admin::problems
