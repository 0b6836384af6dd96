#include "admin/cli/usage.hpp"

#include "core/options/command_line.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

namespace pgtorii::admin {
namespace {

constexpr usage_form forms[] = {
    {"", "[-f FILE] [-F FILE] [-a FILE] [-k FILE] [-n] [-D] [-C] [-d]", "", "start"},
    {"stop", "[-f FILE] [-m MODE]", "", "stop the running pgtorii"},
    {"reload", "[-f FILE]", "", "reload the configuration files"},
    {"status", "", "[OPTION]...", "show the servers, the watchdog and current problems", true},
    {"history", "", "[OPTION]...", "show failovers, switchovers and other events", true},
    {"switchover", "", "[OPTION]... [NAME]", "make this standby, or the best one, the primary",
     true},
    {"pause", "", "[OPTION]...", "pause automatic failover", true},
    {"resume", "", "[OPTION]...", "resume automatic failover", true},
    {"attach", "", "[OPTION]... NAME", "return a server to service", true},
    {"detach", "", "[OPTION]... NAME", "take a server out of service", true},
    {"handover", "", "[OPTION]...", "move watchdog leadership and the virtual IP to another node",
     true},
    {"set-parameter", "", "[OPTION]... [PARAMETER=VALUE]...",
     "set PostgreSQL parameters on all servers, or list them", true},
    {"restart-servers", "", "[OPTION]...", "restart all PostgreSQL servers, one at a time", true},
    {"check", "[-f FILE] [-F FILE] [-a FILE] [-k FILE]", "",
     "check the configuration against the running servers"},
    {"init", "", "[OPTION]... CONNINFO",
     "create configuration files for a running cluster (init --help)"},
    {"rejoin", "", "-D DATADIR [OPTION]...",
     "make a stopped server a standby of the primary (rejoin --help)"},
    {"route", "", "--config FILE [OPTION]... [INPUT]...",
     "show how statements would be routed (route --help)"},
    {"passwd", "", "[OPTION]... [PASSWORD]",
     "encrypt or hash a password for pool_passwd (passwd --help)"},
    {"upgrade-config", "", "OLD", "convert an old pgpool.conf and print it"},
    {"import-pgbouncer", "", "[OPTION]... FILE",
     "convert a pgbouncer.ini to a pgpool.conf (import-pgbouncer --help)"},
};

constexpr option_row global_options[] = {
    {'a', "hba-file", "FILE", "client authentication rules", "pool_hba.conf"},
    {'f', "config-file", "FILE", "main configuration file, or a pgbouncer.ini", "pgpool.conf"},
    {'F', "pcp-file", "FILE", "PCP users and password hashes", "pcp.conf"},
    {'k', "key-file", "FILE",
     "key for encrypted passwords ($PGPOOLKEYFILE, pool_key, ~/.pgpoolkey)", ""},
    {'n', "dont-detach", nullptr, "stay in the foreground, log to standard error", ""},
    {'D', "discard-status", nullptr, "discard the saved node status", ""},
    {'C', "clear-oidmaps", nullptr, "accepted; the query cache always starts empty", ""},
    {'d', "debug", nullptr, "log debug messages", ""},
    {'x', "debug-assertions", nullptr, "accepted; internal checks are always on", ""},
    {'m', "mode", "MODE", "shutdown mode: smart (default), fast or immediate", ""},
    {'h', "help", nullptr, "show this help", ""},
    {'v', "version", nullptr, "show the version", ""},
    {option_witness, "witness", nullptr,
     "run as a watchdog witness, which votes but has no backends or clients", ""},
    {option_check_config, "check-config", nullptr,
     "check the configuration files; exit with 1 if they cannot be used", ""},
    {option_print_sample_config, "print-sample-config", nullptr, "print a commented pgpool.conf",
     ""},
    {option_print_manual, "print-manual", "PAGE",
     "print a manual page: pgtorii.1, pgtorii-config.5, parameters.md, reasons.md, completion.bash",
     ""},
};

std::string joined(std::string_view program, const usage_form& form)
{
    std::string text{program};
    for (const auto part : {form.options, form.verb, form.rest}) {
        if (!part.empty()) text += fmt::format(" {}", part);
    }
    return text;
}

}  // namespace

std::span<const usage_form> usage_forms()
{
    return forms;
}

std::span<const option_row> option_rows()
{
    return global_options;
}

std::string usage_text(const std::string& program)
{
    const auto name = std::filesystem::path{program}.filename().string();
    auto text = fmt::format(
        "pgtorii {} - connection pooler and load balancer for PostgreSQL, replaces Pgpool-II {}\n\n"
        "Usage:\n",
        core::pgtorii_version, core::pgpool_version);
    for (const auto& each : forms) {
        text += fmt::format("  {:<61} {}\n", joined(name.empty() ? "pgtorii" : name, each),
                            each.meaning);
    }
    text += "\nOptions:\n";
    for (const auto& each : global_options) {
        const auto letter =
            each.code < option_check_config ? fmt::format("-{:c}, ", each.code) : "    ";
        const auto value = each.argument ? fmt::format("={}", each.argument) : "";
        const auto file = each.file.empty() ? "" : fmt::format(" ({})", each.file);
        text += fmt::format("  {}--{:<21} {}{}\n", letter, fmt::format("{}{}", each.name, value),
                            each.meaning, file);
    }
    text += fmt::format(
        "\nFiles without an option are read from the directory of pgpool.conf.\nThe "
        "default directory is the first of these that has a pgpool.conf:\n{}, {}, {}.\n",
        core::own_directory, core::configuration_directory, core::rpm_directory);
    return text;
}

}  // namespace pgtorii::admin
