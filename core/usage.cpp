#include "core/usage.hpp"

#include "core/command_line.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

namespace pgtorii::core {
namespace {

constexpr call_form forms[] = {
    {"", "[-f FILE] [-F FILE] [-a FILE] [-k FILE] [-n] [-D] [-C] [-d]", "", "start"},
    {"stop", "[-f FILE] [-m MODE]", "", "end the running pgtorii"},
    {"reload", "[-f FILE]", "", "read the configuration again"},
    {"check", "[-f FILE] [-F FILE] [-a FILE] [-k FILE]", "",
     "ask the servers, too, and tell what will not work"},
    {"init", "", "[OPTION]... CONNINFO", "write the files for a running cluster (init --help)"},
    {"route", "", "--config FILE [OPTION]... [INPUT]...",
     "tell where statements would go (route --help)"},
    {"passwd", "", "[OPTION]... [PASSWORD]", "make a password for pool_passwd (passwd --help)"},
    {"upgrade-config", "", "OLD", "write an old pgpool.conf anew to standard output"},
    {"import-pgbouncer", "", "[OPTION]... FILE",
     "make a pgpool.conf of a pgbouncer.ini (import-pgbouncer --help)"},
};

constexpr option_row options[] = {
    {'a', "hba-file", "FILE", "rules of who gets in", "pool_hba.conf"},
    {'f', "config-file", "FILE", "the configuration", "pgpool.conf"},
    {'F', "pcp-file", "FILE", "users of PCP and their hashes", "pcp.conf"},
    {'k', "key-file", "FILE", "key of encrypted passwords ($PGPOOLKEYFILE, pool_key, ~/.pgpoolkey)",
     ""},
    {'n', "dont-detach", nullptr, "stay in the foreground, log to standard error", ""},
    {'D', "discard-status", nullptr, "forget the saved states of the servers", ""},
    {'C', "clear-oidmaps", nullptr, "forget the query cache's tables (memcached only)", ""},
    {'d', "debug", nullptr, "log debug messages", ""},
    {'x', "debug-assertions", nullptr, "accepted; internal checks are always on", ""},
    {'m', "mode", "MODE", "how to stop: smart (default), fast or immediate", ""},
    {'h', "help", nullptr, "this text", ""},
    {'v', "version", nullptr, "the version", ""},
    {option_witness, "witness", nullptr,
     "only vote in the watchdog: without servers and clients, for a third host", ""},
    {option_check_config, "check-config", nullptr,
     "tell what is wrong in all these files; exit code 1 if they can't be used", ""},
    {option_print_sample_config, "print-sample-config", nullptr,
     "write a commented pgpool.conf to standard output", ""},
    {option_print_manual, "print-manual", "PAGE",
     "write a page of the manual: pgtorii.1, pgtorii-config.5, parameters.md, completion.bash", ""},
};

std::string joined(std::string_view program, const call_form& form)
{
    std::string text{program};
    for (const auto part : {form.options, form.verb, form.rest}) {
        if (!part.empty()) text += fmt::format(" {}", part);
    }
    return text;
}

}  // namespace

std::span<const call_form> call_forms()
{
    return forms;
}

std::span<const option_row> option_rows()
{
    return options;
}

std::string usage_text(const std::string& program)
{
    const auto name = std::filesystem::path{program}.filename().string();
    auto text = fmt::format(
        "pgtorii {} - one gate in front of a PostgreSQL cluster, in place of Pgpool-II {}\n\n"
        "Usage:\n",
        pgtorii_version, pgpool_version);
    for (const auto& each : forms) {
        text += fmt::format("  {:<61} {}\n", joined(name.empty() ? "pgtorii" : name, each),
                            each.meaning);
    }
    text += "\nOptions:\n";
    for (const auto& each : options) {
        const auto letter =
            each.code < option_check_config ? fmt::format("-{:c}, ", each.code) : "    ";
        const auto value = each.argument ? fmt::format("={}", each.argument) : "";
        const auto file = each.file.empty() ? "" : fmt::format(" ({})", each.file);
        text += fmt::format("  {}--{:<21} {}{}\n", letter, fmt::format("{}{}", each.name, value),
                            each.meaning, file);
    }
    text += fmt::format("\nFiles that no option names are taken from beside pgpool.conf.\nOthers "
                        "are in {} if there is a pgpool.conf, else in {}.\n",
                        own_directory, configuration_directory);
    return text;
}

}  // namespace pgtorii::core
