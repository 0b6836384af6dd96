#include "admin/cli/check_config.hpp"

#include "admin/problems/suggestions.hpp"
#include "config/auth/pcp_conf.hpp"
#include "config/load/cross_checks.hpp"
#include "config/pgbouncer/main_file.hpp"
#include "core/base/absent_file.hpp"
#include "core/login/login_rules.hpp"
#include "core/reload/login_files.hpp"
#include "core/runtime/tls/tls_loading.hpp"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <memory>
#include <ostream>
#include <system_error>
#include <utility>
#include <vector>

namespace pgtorii::admin {

namespace {

using config::diagnostic;
using config::severity;

void append(std::vector<diagnostic> more, std::vector<diagnostic>& diagnostics)
{
    std::ranges::move(more, std::back_inserter(diagnostics));
}

/// Loads the TLS files, which is the only way to verify that certificates and keys match.
runtime::tls_contexts check_certificates(const config::settings& values, const std::string& file,
                                         std::vector<diagnostic>& diagnostics)
{
    try {
        return runtime::load_tls_now(std::make_shared<const config::settings>(values));
    } catch (const runtime::tls_failure& error) {
        diagnostics.push_back({severity::error, file, 0, error.what(), error.hint});
    }
    return {};
}

/// Checks pcp.conf. Reports at most warnings, because pgtorii, like Pgpool-II, starts without a
/// valid pcp.conf.
void check_pcp_users(const std::string& file, std::vector<diagnostic>& diagnostics)
{
    if (is_absent_file(file)) {
        diagnostics.push_back(
            {severity::notice, file, 0, "file does not exist, so no PCP user can log in", {}});
        return;
    }
    auto found = config::load_pcp_conf(file);
    for (auto& each : found.diagnostics) each.level = std::min(each.level, severity::warning);
    append(std::move(found.diagnostics), diagnostics);
}

}  // namespace

checked_files check_files(const core::command_line& call)
{
    const std::string file = call.config_file;
    checked_files read{.configuration = config::read_main_file(file), .login = nullptr, .tls = {}};
    auto& outcome = read.configuration.loaded;
    auto& diagnostics = outcome.diagnostics;
    // At startup a missing file is only a warning, as in Pgpool-II. An explicit check requires it.
    if (is_absent_file(call.config_file))
        diagnostics = {{severity::error, file, 0, "file does not exist",
                        "Specify the configuration file with -f."}};
    // If pgpool.conf cannot be read, it is unknown which other files are used.
    const bool is_read = std::ranges::none_of(diagnostics, [](const diagnostic& each) {
        return each.level == severity::error && each.line == 0;
    });
    if (!outcome.has_errors()) {
        append(config::warn_if_no_backend(outcome.values, file), diagnostics);
        read.tls = check_certificates(outcome.values, file, diagnostics);
    }
    const bool is_ini = outcome.values.is_from_pgbouncer_ini;
    if (is_ini ? read.configuration.pgbouncer != nullptr : is_read) {
        auto login =
            core::load_login_rules(outcome.values, core::login_files_of(call, read.configuration));
        read.login = std::move(login.rules);
        append(std::move(login.diagnostics), diagnostics);
        append(core::find_unused_login_files(call, outcome.values), diagnostics);
        if (!is_ini) check_pcp_users(call.pcp_file, diagnostics);
    }
    config::sort_by_place(diagnostics, file);
    return read;
}

int check_config(const core::command_line& call, std::ostream& out)
{
    const auto read = check_files(call);
    const auto report = config::report_of(read.configuration.loaded, call.config_file);
    const auto summary = report.text.rfind('\n', report.text.size() - 2) + 1;
    out << report.text.substr(0, summary);
    if (!read.configuration.loaded.has_errors()) {
        const auto& values = read.configuration.loaded.values;
        for (const auto& each : {problems::suggest_driver_transactions(values),
                                 problems::suggest_read_write_transactions(values)}) {
            if (each) out << each->text(call.config_file.string()) << '\n';
        }
    }
    out << report.text.substr(summary);
    return report.exit_status;
}

}  // namespace pgtorii::admin
