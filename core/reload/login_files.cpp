#include "core/reload/login_files.hpp"

#include "config/pgbouncer/pgbouncer_import.hpp"
#include "core/base/absent_file.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <system_error>

namespace pgtorii::core {

namespace {

namespace fs = std::filesystem;

bool is_same_file(const fs::path& one, const fs::path& other)
{
    std::error_code failure;
    return one == other || fs::equivalent(one, other, failure);
}

/// Returns true if pool_hba.conf has a method other than trust. Packages ship a file that trusts
/// localhost, and leave it turned off.
bool requires_authentication(const fs::path& hba_file)
{
    const auto read = config::load_pool_hba(hba_file, true);
    return std::ranges::any_of(read.rules.records(), [](const config::hba_record& each) {
        return each.method != config::hba_method::trust;
    });
}

}  // namespace

std::vector<std::string> login_files_in_use(const command_line& invocation,
                                            const config::config_file& file,
                                            const config::settings& values)
{
    if (file.pgbouncer) return file.pgbouncer->files;
    const auto directory = invocation.config_file.parent_path();
    std::vector<std::string> found;
    const auto add = [&found](const fs::path& path) {
        if (!is_absent_file(path)) found.push_back(path);
    };
    if (values.enable_pool_hba) {
        add(invocation.hba_file);
        add(directory / ident_file_name);
    }
    if (!values.pool_passwd.empty()) add(directory / values.pool_passwd);
    add(invocation.pcp_file);
    return found;
}

std::vector<config::diagnostic> find_unused_login_files(const command_line& invocation,
                                                        const config::settings& values)
{
    using config::severity;
    if (values.is_from_pgbouncer_ini) return {};
    const auto directory = invocation.config_file.parent_path();
    std::vector<config::diagnostic> found;
    const auto check_overridden = [&](const char* name, const fs::path& used, char option) {
        if (is_absent_file(directory / name) || is_same_file(directory / name, used)) return;
        found.push_back(
            {severity::warning, directory / name, 0,
             fmt::format("file is not used, because -{} specifies {}", option, used.string()),
             fmt::format("Omit -{} to use the file, or remove the file.", option)});
    };
    check_overridden(pcp_file_name, invocation.pcp_file, 'F');
    if (values.enable_pool_hba) {
        check_overridden(hba_file_name, invocation.hba_file, 'a');
    } else if (!is_absent_file(invocation.hba_file)) {
        const bool matters = is_same_file(invocation.hba_file.parent_path(), directory) &&
                             requires_authentication(invocation.hba_file);
        found.push_back({matters ? severity::warning : severity::notice, invocation.hba_file, 0,
                         "enable_pool_hba is off, so the file is not used",
                         matters ? "Set enable_pool_hba = on, or remove the file." : ""});
    }
    return found;
}

}  // namespace pgtorii::core
