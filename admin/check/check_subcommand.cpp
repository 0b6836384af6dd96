#include "admin/check/check_subcommand.hpp"

#include "admin/check/check_cluster.hpp"
#include "admin/check/check_commands.hpp"
#include "admin/check/check_definitions.hpp"
#include "admin/check/check_discovery.hpp"
#include "admin/check/check_failover.hpp"
#include "admin/check/check_logins.hpp"
#include "admin/check/check_probes.hpp"
#include "admin/check/check_rejoin.hpp"
#include "admin/check/check_running.hpp"
#include "admin/check/check_start.hpp"
#include "admin/check/check_state.hpp"
#include "admin/check/check_watchdog.hpp"
#include "admin/check/detection_time.hpp"
#include "admin/check/rehearsal.hpp"
#include "admin/cli/check_config.hpp"
#include "admin/cli/verbs.hpp"
#include "admin/problems/certificate_problems.hpp"
#include "admin/problems/failover_problems.hpp"
#include "admin/problems/notices.hpp"
#include "admin/problems/rule_table.hpp"
#include "admin/problems/suggestions.hpp"
#include "core/reload/login_files.hpp"
#include "core/runtime/control/pid_file.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <ostream>
#include <utility>

namespace pgtorii::admin {

namespace {

check::configuration configuration_of(const core::command_line& call,
                                      const config::config_file& file)
{
    const auto& written = file.loaded.values;
    const auto files = core::login_files_of(call, file);
    auto values = written;
    core::fill_in_check_passwords(values, files);
    auto cluster = ha::cluster_config_of(values);
    return {.file = call.config_file,
            .passwd_file = std::filesystem::path{files.directory} / written.pool_passwd,
            .written = written,
            .values = std::move(values),
            .cluster = std::move(cluster)};
}

/// Applies a rule that `pgtorii status` shares. Only notices can be muted here.
std::vector<config::diagnostic> apply_rule(const problems::rule& rule,
                                           const problems::site_facts& site)
{
    auto found = rule.apply(site);
    std::erase_if(found, [&site](const problems::problem& each) {
        return each.level == config::severity::notice &&
               problems::is_muted(site.conf, each.code, each.subject);
    });
    return check::as_findings(site.conf, found);
}

std::vector<config::diagnostic> check_muted_notices(const check::configuration& conf)
{
    std::vector<config::diagnostic> found;
    for (const auto& each : problems::unknown_muted_notices(conf))
        found.push_back(check::finding(
            config::severity::warning, conf.file,
            fmt::format("\"{}\" in muted_notices is not the code of a notice", each),
            "Use the code that pgtorii status shows in brackets. Problems cannot be muted."));
    return found;
}

}  // namespace

int run_check(const core::command_line& call, std::ostream& out, check_scope scope)
{
    auto read = check_files(call);
    auto& outcome = read.configuration.loaded;
    const auto add = [&](std::vector<config::diagnostic> more) {
        std::ranges::move(more, std::back_inserter(outcome.diagnostics));
    };
    std::vector<config::diagnostic> risks;  // findings that put a failover at risk
    const auto add_risks = [&](std::vector<config::diagnostic> more) {
        risks.insert(risks.end(), more.begin(), more.end());
        add(std::move(more));
    };
    std::vector<std::string> predictions;
    if (outcome.has_errors()) {
        add({{config::severity::notice,
              call.config_file,
              0,
              "servers were not checked, because the configuration files contain errors",
              {}}});
    } else {
        auto conf = configuration_of(call, read.configuration);
        add(check::discover_servers(conf, read.tls));
        auto facts = check::probe_servers(conf, read.login, read.tls);
        add(check::verify_discovered(conf, facts));
        const auto pid_file = runtime::pid_file_path(conf.values.pid_file_name, call.config_file);
        const auto account = check::find_process_user(conf.values.pid_file_name.empty()
                                                          ? find_process(call.config_file)
                                                          : runtime::read_pid_file(pid_file));
        const bool checks_this_host = scope == check_scope::everything;
        if (checks_this_host) add(check::check_start(conf, call, account));
        if (checks_this_host && account.is_running)
            add(check::check_running_process(call.config_file));
        add_risks(check::check_commands(conf, account));
        if (checks_this_host && !call.is_witness) add(check::check_watchdog(conf, account));
        add(check::check_secrets(conf, facts));
        const auto stored = check::read_stored_state(conf, facts);
        add(check::check_cluster(conf, facts, stored.record));
        add(check::as_findings(
            conf, problems::find_expiring_certificates(problems::certificates_of(read.tls),
                                                       std::chrono::system_clock::now())));
        add(check::check_definitions(conf, *read.login));
        add(check::check_cache(conf, facts));
        add(check::check_pooling(conf, facts));
        add(check::check_unknown_passwords(conf, facts, *read.login));
        if (checks_this_host && !call.is_witness)
            add_risks(check::check_state(conf, stored, account.is_running));
        if (checks_this_host) add_risks(check::check_peers(conf, facts, account.is_running));
        if (checks_this_host) add(check::check_load_balancing(conf, facts, account.is_running));
        add(check::check_failover(conf, facts));
        const auto surveys = check::surveys_of(facts);
        const problems::site_facts site{conf, stored.evidence, stored.decided, surveys,
                                        std::chrono::system_clock::now()};
        for (const auto& each : problems::rule_table())
            each.is_failover_risk ? add_risks(apply_rule(each, site)) : add(apply_rule(each, site));
        for (const auto& each : stored.evidence.servers)
            add_risks(
                check::as_findings(conf, problems::find_slot_problems(conf, each, stored.record)));
        const auto forecast = check::forecast_of(conf, stored);
        if (const auto obstacle = problems::find_failover_obstacle(conf, forecast, stored.decided);
            obstacle && !problems::find_zero_priorities(stored.evidence))
            add_risks({check::as_finding(conf, *obstacle, conf.file)});
        add(check_muted_notices(conf));
        add(check::check_rejoin_credentials(conf, facts, call.pcp_file, read.tls.servers));
        if (const auto closed = problems::find_hba_rejecting_all(conf.values, *read.login))
            add({check::as_finding(conf, *closed, call.hba_file)});
        add(check::check_logins(conf, facts));
        add(check::check_recovery(conf, facts));
        add(check::check_lookup_rules(conf, *read.login));
        auto rehearsed = check::rehearse_failovers(conf, facts, risks, forecast);
        add(std::move(rehearsed.findings));
        predictions = std::move(rehearsed.predictions);
        if (!facts.servers.empty()) predictions.push_back(check::describe_detection(conf));
        if (const auto suggested = problems::suggest_read_write_transactions(conf.values))
            predictions.push_back(suggested->text(call.config_file.string()));
        config::sort_by_place(outcome.diagnostics, call.config_file);
    }
    auto files = core::login_files_in_use(call, read.configuration, outcome.values);
    files.push_back(call.config_file);
    const auto report = config::report_of(outcome, fmt::format("{}", fmt::join(files, ", ")));
    // Print the failover predictions before the report's last line, which is its summary.
    const auto summary = report.text.rfind('\n', report.text.size() - 2) + 1;
    out << report.text.substr(0, summary);
    for (const auto& each : predictions) out << each << '\n';
    out << report.text.substr(summary);
    return report.exit_status;
}

}  // namespace pgtorii::admin
