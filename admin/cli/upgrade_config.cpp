#include "admin/cli/upgrade_config.hpp"

#include "config/load/load.hpp"
#include "config/load/upgrade.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <cerrno>
#include <cstring>
#include <ostream>

namespace pgtorii::admin {

namespace {

constexpr std::size_t file_bytes_max = 16 << 20;

constexpr const char* upgrade_help =
    R"(Converts a pgpool.conf of Pgpool-II 3.0 or later for pgtorii and Pgpool-II 4.7.

Usage:
  pgtorii upgrade-config OLD > NEW

Valid lines are kept as they are. A converted line has the original in a comment. OLD and the files that it includes
are not changed. If OLD has an invalid or unsupported setting, it is reported, nothing is written and the exit code is 1.
)";

}  // namespace

int run_upgrade_config(std::span<const std::string> arguments, std::ostream& out,
                       std::ostream& terminal)
{
    if (arguments.size() == 1 && (arguments[0] == "--help" || arguments[0] == "-h")) {
        out << upgrade_help;
        return 0;
    }
    if (arguments.size() != 1 || arguments[0].starts_with("-")) {
        terminal << "expected one file name: pgtorii upgrade-config OLD > NEW\n";
        return 1;
    }
    const auto& name = arguments[0];
    // The file may contain passwords.
    const auto file = config::read_secret_file(name, file_bytes_max);
    if (file.failure != 0 || file.is_cut) {
        terminal << fmt::format("could not read {}: {}\n", config::in_quotes(name),
                                std::strerror(file.is_cut ? EFBIG : file.failure));
        return 1;
    }
    if (file.bytes.empty()) {
        // If OLD and NEW are the same file, the shell's redirection has already truncated it.
        terminal << fmt::format("{} is empty: OLD and NEW must be different files\n",
                                config::in_quotes(name));
        return 1;
    }
    const auto upgraded = config::upgrade_config(name, file.bytes.view());
    for (const auto& each : upgraded.diagnostics) {
        if (each.level != config::severity::notice) terminal << to_text(each) << '\n';
    }
    if (upgraded.has_errors()) return 1;
    out << upgraded.text << std::flush;
    return out.good() ? 0 : 1;
}

}  // namespace pgtorii::admin
