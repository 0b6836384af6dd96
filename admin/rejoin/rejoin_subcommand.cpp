#include "admin/rejoin/rejoin_subcommand.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/rejoiner.hpp"
#include "admin/rejoin/replacement_watch.hpp"
#include "admin/rejoin/systemd_host.hpp"

#include <fmt/format.h>

#include <csignal>
#include <ostream>
#include <thread>

namespace pgtorii::admin {
namespace rejoin {
namespace {

constexpr int exit_error = 1;
constexpr int exit_no_primary = 2;
constexpr int exit_do_not_start = 3;

[[noreturn]] void supervise(const options& opts, std::ostream& terminal)
{
    constexpr std::chrono::seconds period{2};
    unit_control unit{opts.supervised_unit};
    become_owner_of(opts.directory);
    systemd_host host{opts, unit, terminal};
    for (supervisor loop{host}; unit.is_connected();) {
        if (!loop.run_once()) std::this_thread::sleep_for(period);
    }
    throw failure{"the process that controls the unit has ended"};
}

int run_with(const options& opts, std::ostream& out, std::ostream& terminal)
{
    rejoiner once{opts, out, terminal};
    try {
        if (!opts.supervised_unit.empty()) supervise(opts, terminal);
        become_owner_of(opts.directory);
        if (!opts.waits_until_replaced) {
            once.run();
            return 0;
        }
        const auto successor = wait_until_replaced(
            opts, [&](const std::exception& error) { report_error(error, terminal); });
        out << fmt::format("This server has been replaced by {}.\n", successor);
        return 0;
    } catch (const std::exception& error) {
        report_error(error, terminal);
        if (once.forbids_start()) return exit_do_not_start;
        return dynamic_cast<const no_primary*>(&error) ? exit_no_primary : exit_error;
    }
}

}  // namespace
}  // namespace rejoin

int run_rejoin(std::span<const std::string> arguments, std::ostream& out, std::ostream& terminal)
{
    // Keep running if the reader of the output, such as an ssh session, goes away. The server will
    // be started afterwards in any case.
    static_cast<void>(std::signal(SIGPIPE, SIG_IGN));
    try {
        const auto opts = rejoin::parse_options(arguments);
        if (!opts.wants_help) return rejoin::run_with(opts, out, terminal);
        out << rejoin::help;
        return 0;
    } catch (const std::exception& error) {
        rejoin::report_error(error, terminal);
        return rejoin::exit_error;
    }
}

}  // namespace pgtorii::admin
