#include "admin/problems/secret_problems.hpp"

#include "config/auth/pcp_conf.hpp"

#include <fmt/format.h>

#include <cerrno>

namespace pgtorii::admin::problems {

std::vector<problem> find_secret_problems(const core::secret_failures& failures)
{
    std::vector<problem> found;
    const auto add = [&found](const char* files, const std::string& reason) {
        if (reason.empty()) return;
        found.push_back(
            {.code = "secret_rejected",
             .level = severity::error,
             .subject = files,
             .message = fmt::format(
                 "changed {} were rejected, and the previous ones stay in effect", files),
             .detail = reason,
             .hint = "Correct the files. If the change is intended, run pgtorii reload."});
    };
    add("TLS files", failures.certificates);
    add("password files", failures.passwords);
    if (!failures.command.empty()) {
        found.push_back({.code = "secret_refresh_failed",
                         .message = "secret_refresh_command failed",
                         .detail = failures.command,
                         .hint = "Correct the command or its input. It runs again at the next "
                                 "check or reload."});
    }
    return found;
}

std::optional<problem> find_unreadable_pcp_conf(const std::string& path)
{
    const auto file = config::load_pcp_conf(path);
    if (!file.has_errors() || file.failure == ENOENT) return std::nullopt;
    return problem{.code = "pcp_conf_unreadable",
                   .message = "no user of pcp.conf can log in to PCP or REST",
                   .detail = file.diagnostics.front().message,
                   .hint = fmt::format("Make {} a text file that pgtorii's user can read.", path)};
}

}  // namespace pgtorii::admin::problems
