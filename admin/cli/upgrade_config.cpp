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
    R"(Writes a pgpool.conf of Pgpool-II 3.0 or later anew, for pgtorii and Pgpool-II 4.7.

Usage:
  pgtorii upgrade-config OLD > NEW

Lines that are right stay as they are. Others have the old line in a comment. OLD is not changed, and neither are files
that it includes. When something in OLD can't be served or understood, it is told, the exit code is 1 and nothing is
written.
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
        terminal << "name one file: pgtorii upgrade-config OLD > NEW\n";
        return 1;
    }
    const auto& name = arguments[0];
    const auto file = config::read_secret_file(name, file_bytes_max);  // it may hold passwords
    if (file.failure != 0 || file.is_cut) {
        terminal << fmt::format("could not read {}: {}\n", config::in_quotes(name),
                                std::strerror(file.is_cut ? EFBIG : file.failure));
        return 1;
    }
    if (file.bytes.empty()) {
        // The shell has emptied it before the program began, if OLD and NEW are one file.
        terminal << fmt::format("{} is empty: NEW must be another file than OLD\n",
                                config::in_quotes(name));
        return 1;
    }
    const auto made = config::upgrade_config(name, file.bytes.view());
    for (const auto& each : made.diagnostics) {
        if (each.level != config::severity::notice) terminal << to_text(each) << '\n';
    }
    if (made.has_errors()) return 1;
    out << made.text << std::flush;
    return out.good() ? 0 : 1;
}

}  // namespace pgtorii::admin
