#include "core/options/command_line.hpp"

#include "config/text/text.hpp"
#include "core/base/absent_file.hpp"

#include <array>
#include <cstdlib>
#include <system_error>
#include <unistd.h>

namespace pgtorii::core {

namespace {

std::string variable(const char* name)
{
    const char* const value = std::getenv(name);
    return value ? value : "";
}

/// A file that can't be looked at counts as there: reading it tells why, and other rules must not
/// take its place.
std::filesystem::path beside_or(const std::filesystem::path& config_file, const char* name,
                                std::filesystem::path otherwise)
{
    auto beside = config_file.parent_path() / name;
    std::error_code failure;
    const auto type = std::filesystem::symlink_status(beside, failure).type();
    return type == std::filesystem::file_type::not_found ? std::move(otherwise) : std::move(beside);
}

/// The first default directory with a pgpool.conf. If there is none, error messages should name a
/// directory that exists.
std::filesystem::path find_configuration()
{
    if (const auto file = find_in_config_path(); !file.empty()) return file.parent_path();
    const std::array<std::filesystem::path, 3> directories{own_directory, configuration_directory,
                                                           rpm_directory};
    for (const auto& each : directories) {
        if (!is_absent_file(each / "pgpool.conf")) return each;
    }
    return is_absent_file(rpm_directory) ? configuration_directory : rpm_directory;
}

}  // namespace

std::filesystem::path default_key_file(const std::filesystem::path& config_file,
                                       const surroundings& around)
{
    if (!around.key_file.empty()) return around.current_directory / around.key_file;
    const std::filesystem::path home = around.home;
    return beside_or(config_file, key_file_name, home.empty() ? home : home / ".pgpoolkey");
}

void fill_in_files(command_line& asked, const surroundings& around)
{
    const auto fill = [&](std::filesystem::path& file, const char* name) {
        if (file.empty()) file = beside_or(asked.config_file, name, around.configuration / name);
    };
    fill(asked.hba_file, hba_file_name);
    fill(asked.pcp_file, pcp_file_name);
    if (asked.key_file.empty()) asked.key_file = default_key_file(asked.config_file, around);
}

std::filesystem::path find_in_config_path()
{
    const auto search_path = variable("PGTORII_CONFIG_PATH");
    for (const auto each : config::split_list(search_path, ':')) {
        auto file = std::string{each} + "/pgpool.conf";
        if (const auto at = file.find("%u"); at != file.npos)
            file.replace(at, 2, std::to_string(::geteuid()));
        if (each.starts_with('/') && !is_absent_file(file)) return file;
    }
    return {};
}

surroundings read_surroundings()
{
    std::error_code failure;
    auto directory = std::filesystem::current_path(failure);
    return {.current_directory = failure ? "/" : std::move(directory),
            .home = variable("HOME"),
            .key_file = variable("PGPOOLKEYFILE"),
            .configuration = find_configuration()};
}

}  // namespace pgtorii::core
