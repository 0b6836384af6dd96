#include "admin/problems/problem_monitor.hpp"

#include "admin/problems/certificate_problems.hpp"
#include "admin/problems/cluster_problems.hpp"
#include "admin/problems/discovery_problems.hpp"
#include "admin/problems/lookup_probe.hpp"
#include "admin/problems/notices.hpp"
#include "admin/problems/rule_table.hpp"
#include "admin/problems/secret_problems.hpp"
#include "admin/problems/watchdog_problems.hpp"
#include "admin/problems/wording.hpp"
#include "config/text/text.hpp"
#include "core/login/user_directory.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/client/password_source_io.hpp"
#include "ha/view/status_file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <tuple>
#include <utility>

namespace pgtorii::admin::problems {

namespace {

constexpr std::chrono::seconds refresh_period{1};

/// Returns how often to test auth_query: the shorter of the health check and replication check
/// periods, or nullopt if both checks are off.
std::optional<clock::duration> lookup_period_of(const ha::node_config& node)
{
    if (node.look_period.count() == 0) return std::nullopt;
    return node.health_period.count() > 0 ? std::min(node.health_period, node.look_period)
                                          : node.look_period;
}

std::optional<problem> find_reload_problem(const core::reload_result& last)
{
    if (last.status == core::reload_status::applied) return std::nullopt;
    if (last.status == core::reload_status::rejected)
        return problem{.code = "reload_rejected",
                       .level = severity::error,
                       .message =
                           "the last reload was rejected, and the previous settings stay in effect",
                       .detail = last.detail(),
                       .hint = "Correct the files, and run pgtorii reload."};
    return problem{.code = "restart_required",
                   .message = "a changed parameter is not in effect",
                   .detail = last.detail(),
                   .hint = "Restart pgtorii, or undo the change and run pgtorii reload."};
}

/// Reports failures of server_password_command. Omits removed servers, and passwords that were
/// rejected by a server that has since stopped.
std::vector<problem> find_password_problems(const ha::password_source& passwords,
                                            const ha::cluster_evidence& evidence)
{
    std::vector<problem> found;
    for (const auto& fault : passwords.faults()) {
        const auto is_affected = [&fault](const ha::server_evidence& each) {
            return each.config.is_configured && each.config.hostname == fault.key.host &&
                   each.config.port == fault.key.port &&
                   (!each.is_absent || !fault.failure.empty());
        };
        if (std::ranges::any_of(evidence.servers, is_affected))
            found.push_back(password_command_problem(fault));
    }
    return found;
}

std::string log_name_of(const problem& item)
{
    const auto* const kind = item.level == severity::notice ? "notice" : "problem";
    return item.node < 0 ? fmt::format("{} {}", kind, item.code)
                         : fmt::format("{} {} on node {}", kind, item.code, item.node);
}

void log_changes(const problem_list::changes& changed)
{
    for (const auto& each : changed.resolved) {
        const auto message = fmt::format("{}{} is resolved", log_name_of(each),
                                         each.subject.empty() ? "" : " (" + each.subject + ")");
        runtime::log::write(config::message_level::log, {},
                            {.message = config::printable(message)});
    }
    for (const auto& each : changed.appeared) {
        runtime::log::write(each.level == severity::notice ? config::message_level::log
                                                           : config::message_level::warning,
                            {},
                            {.message = config::printable(log_name_of(each) + ": " + each.message),
                             .detail = config::printable(each.detail),
                             .hint = config::printable(each.hint)});
    }
}

}  // namespace

problem_monitor::problem_monitor(core::operations& process, const core::command_line& call,
                                 const supervisor_reports& supervisors)
    : process_(process),
      supervisors_(supervisors),
      pcp_file_(call.pcp_file),
      surveys_(process, configuration_)
{
    configuration_.file = call.config_file;
}

void problem_monitor::start()
{
    process_.admin_tasks().spawn([this] { return refresh_periodically(); });
    process_.admin_tasks().spawn([this] { return monitor_files(); });
    if (!process_.cluster()) return;
    process_.admin_tasks().spawn([this] { return monitor_auth_query(); });
    process_.admin_tasks().spawn([this] { return surveys_.run(); });
}

void problem_monitor::adopt_settings()
{
    if (settings_ == process_.settings()) return;
    settings_ = process_.settings();
    next_lookup_test_at_ = {};
    configuration_.cluster = ha::cluster_config_of(*settings_);
    auto& written = configuration_.written = configuration_.values = *settings_;
    for (const auto& user : settings_->users_from_pool_passwd) {
        if (user == written.sr_check_user) written.sr_check_password.clear();
        if (user == written.health_check_user) written.health_check_password.clear();
        if (user == written.auth_user) written.auth_password.clear();
    }
}

const std::vector<problem>& problem_monitor::refresh()
{
    adopt_settings();
    const ha::moment when{clock::now(), std::chrono::system_clock::now()};
    auto found = find_watchdog_problems(process_.watchdog());
    auto notices = find_watchdog_notices(process_.watchdog());
    append(notices, find_disk_notices(work_space_));
    for (const auto& name : process_.unresolved_peers()) found.push_back(unresolved_peer(name));
    if (const auto* const cluster = process_.cluster()) {
        const auto details = cluster->details();
        append(found, find_cluster_problems(configuration_, *cluster->view(), details.seen,
                                            details.record));
        const site_facts site{configuration_, details.seen, details.record, surveys_.surveys(),
                              when.wall};
        append(found, apply_rules(site, listing::problem));
        append(found, supervisors_.problems_beside(found, clock::now()));
        append(notices, apply_rules(site, listing::notice));
        append(found, find_failed_discovery(configuration_, details.discovery_failure));
        append(found, find_hba_rejecting_all(*settings_, *details.login));
        if (details.seen.find(lookup_.node))
            append(found, find_lookup_problem(configuration_, lookup_));
        if (const auto* const passwords = ha::password_source::of(process_.admin_tasks().home()))
            append(found, find_password_problems(*passwords, details.seen));
    }
    append(found, find_expiring_certificates(certificates_of(process_.tls()), when.wall));
    append(found, find_reload_problem(process_.last_reload()));
    append(found, find_secret_problems(process_.last_secret_check()));
    append(found, pcp_file_error_);
    log_changes(list_.update(std::move(found), when));
    log_changes(notices_.update(as_notices(configuration_, std::move(notices)), when));
    return list_.current();
}

bool problem_monitor::are_logins_blocked() const
{
    const auto details = process_.cluster()->details();
    return find_hba_rejecting_all(*process_.settings(), *details.login) ||
           blocks_logins(lookup_, *process_.settings(), *details.login,
                         details.has_lookup_connection);
}

runtime::awaitable<> problem_monitor::refresh_periodically()
{
    runtime::timer pause{process_.admin_tasks().home()};
    for (;;) {
        pause.expires_after(refresh_period);
        const auto wait_result = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(wait_result)) co_return;
        refresh();
        if (process_.cluster() && settings_->use_watchdog) report_impairment();
    }
}

/// Informs the watchdog if failing logins keep this node from serving clients. The leader first
/// waits until the other nodes have run their checks: if they have the same fault, a handover would
/// only disconnect its clients.
void problem_monitor::report_impairment()
{
    const auto is_listed = [this](std::string_view code) {
        return std::ranges::count(list_.current(), code, &problem::code) > 0;
    };
    const bool is_impaired =
        are_logins_blocked() || (is_listed("no_primary") && is_listed("sr_check_login_failed"));
    if (!is_impaired) unimpaired_at_ = clock::now();
    const auto report = process_.watchdog();
    const auto delay = 3 * refresh_period + settings_->sr_check_period;
    process_.set_impaired(is_impaired &&
                          (report.leader != report.self || clock::now() > unimpaired_at_ + delay));
}

runtime::awaitable<> problem_monitor::monitor_files()
{
    constexpr std::chrono::seconds period{10};
    const auto executor = process_.admin_tasks().home();
    runtime::timer pause{executor};
    for (;;) {
        runtime::background_job<std::pair<std::optional<problem>, std::filesystem::space_info>>
            read_job{executor,
                     [path = pcp_file_, state = ha::work_file(*process_.settings(), ".")] {
                         std::error_code ignored;  // the sizes are then unlimited
                         return std::pair{find_unreadable_pcp_conf(path),
                                          std::filesystem::space(state, ignored)};
                     }};
        co_await read_job.wait(clock::time_point::max());
        if (auto found = read_job.take())
            std::tie(pcp_file_error_, work_space_) = std::move(*found);
        pause.expires_after(pcp_file_error_ ? refresh_period : period);
        const auto wait_result = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(wait_result)) co_return;
    }
}

/// Tests auth_query on new connections. The regular lookup connection would not reveal a changed
/// password, because it stays open.
runtime::awaitable<> problem_monitor::monitor_auth_query()
{
    runtime::timer pause{process_.admin_tasks().home()};
    for (;;) {
        pause.expires_after(refresh_period);
        const auto wait_result = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(wait_result)) co_return;
        adopt_settings();
        if (clock::now() < next_lookup_test_at_) continue;
        const auto plan = plan_lookup_test();
        if (!plan.period) {
            lookup_ = {};
            continue;
        }
        next_lookup_test_at_ = clock::now() + *plan.period;
        const auto tested = settings_;
        lookup_ = co_await test_lookup(process_.admin_tasks().home(), plan.nodes,
                                       core::login_of_directory(*tested), tested->auth_query,
                                       process_.tls().servers);
        co_await follow_health_checks(tested);
    }
}

/// Repeats the test on the connection of each health check, which saves its login. Returns when a
/// check fails or logs in differently, or the settings are no longer the `tested` ones.
runtime::awaitable<> problem_monitor::follow_health_checks(core::operations::settings_ptr tested)
{
    const auto login = core::login_of_directory(*tested);
    while (tested == process_.settings()) {
        const auto plan = plan_lookup_test();
        if (!plan.has_period_of_health_check) co_return;
        const int node = plan.nodes.front().id;
        auto loan = co_await process_.cluster()->borrow_connection(node, login);
        if (!loan.connection) co_return;
        lookup_ = co_await test_lookup(std::move(loan), node, login, tested->auth_query);
    }
}

problem_monitor::lookup_plan problem_monitor::plan_lookup_test() const
{
    const auto details = process_.cluster()->details();
    const auto view = process_.cluster()->view();
    lookup_plan plan;
    if (settings_->auth_query.empty() && !details.login->names_roles) return plan;
    for (const int id : details.lookup_nodes) {
        if (view->is_valid(id) && details.seen.find(id))
            plan.nodes.push_back(view->nodes[static_cast<std::size_t>(id)]);
    }
    if (plan.nodes.empty()) return plan;
    const auto& first = details.seen.find(plan.nodes.front().id)->config;
    plan.period = lookup_period_of(first);
    plan.has_period_of_health_check = plan.period == first.health_period;
    return plan;
}

}  // namespace pgtorii::admin::problems
