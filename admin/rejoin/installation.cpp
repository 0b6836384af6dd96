#include "admin/rejoin/installation.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/standby_settings.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <cstdlib>
#include <unistd.h>

namespace pgtorii::admin::rejoin {

std::vector<fs::path> installations(const options& opts, const fs::path& last_program)
{
    if (!opts.bin_directory.empty()) return {opts.bin_directory};
    std::vector<fs::path> candidates{last_program.parent_path()};
    const char* const path = std::getenv("PATH");
    for (const auto each : config::split_list(path ? path : "", ':')) candidates.emplace_back(each);
    for (const auto& each : entries_of("/usr/lib/postgresql")) candidates.push_back(each / "bin");
    for (const auto& each : entries_of("/usr")) {
        if (each.filename().string().starts_with("pgsql-")) candidates.push_back(each / "bin");
    }
    std::vector<fs::path> found;
    for (const auto& each : candidates) {
        if (each.is_absolute() && ::access((each / "postgres").c_str(), X_OK) == 0)
            found.push_back(fs::canonical(each / "postgres").parent_path());
    }
    return found;
}

command show_setting(const fs::path& bin, const std::vector<std::string>& arguments,
                     const char* name)
{
    command show{{bin / "postgres", "-C", name}};
    show.words.insert(show.words.end(), arguments.begin(), arguments.end());
    return show;
}

fs::path find_programs(const options& opts, const fs::path& last_program, int major)
{
    for (const auto& bin : installations(opts, last_program)) {
        const auto version = child_process{{{bin / "pg_controldata", "--version"}}}.finish().output;
        if (std::atoi(std::string{word_after(version, "(PostgreSQL) ")}.c_str()) == major)
            return bin;
    }
    throw failure{fmt::format("could not find the programs of PostgreSQL {}", major),
                  "Specify their directory with --bindir."};
}

ha::conninfo_options read_server_settings(const fs::path& bin,
                                          const std::vector<std::string>& arguments, int major,
                                          bool is_standby)
{
    const auto value_of = [&](const char* name) {
        return run_checked(show_setting(bin, arguments, name)).output;
    };
    ha::conninfo_options settings;
    for (const auto* const name : setting_names) settings[name] = value_of(name);
    const auto add_if_set = [&](const char* name) {
        if (const auto value = value_of(name); !value.empty()) settings[name] = value;
    };
    for (const auto* const name : {"archive_mode", "archive_command", "hot_standby"})
        add_if_set(name);
    if (major >= 15) add_if_set("archive_library");
    for (const auto* const name : standby_limits) add_if_set(name);
    if (is_standby) return settings;  // a standby's recovery target is deliberate
    for (const auto* const name : recovery_targets) add_if_set(name);
    if (major < 16) add_if_set("promote_trigger_file");
    return settings;
}

}  // namespace pgtorii::admin::rejoin
