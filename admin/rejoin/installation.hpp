#pragma once

#include "admin/rejoin/child_process.hpp"
#include "admin/rejoin/durable_files.hpp"
#include "admin/rejoin/rejoin_options.hpp"

#include <string>
#include <vector>

/// PostgreSQL's programs on this host, and the settings that they read for a stopped server.
namespace pgtorii::admin::rejoin {

/// The settings that read_server_settings() always returns.
inline constexpr const char* setting_names[] = {
    "port",           "fsync", "primary_conninfo", "primary_slot_name", "recovery_target_timeline",
    "restore_command"};

/// Returns the directories that contain the program `postgres`, the most likely first.
std::vector<fs::path> installations(const options& opts, const fs::path& last_program);
/// Returns the directory of that major version's programs. Throws `failure`.
fs::path find_programs(const options& opts, const fs::path& last_program, int major);

/// `arguments` are those with which `postgres` finds the server's configuration.
command show_setting(const fs::path& bin, const std::vector<std::string>& arguments,
                     const char* name);
/// Returns the settings that a rejoin needs. Throws `failure`.
ha::conninfo_options read_server_settings(const fs::path& bin,
                                          const std::vector<std::string>& arguments, int major,
                                          bool is_standby);

}  // namespace pgtorii::admin::rejoin
