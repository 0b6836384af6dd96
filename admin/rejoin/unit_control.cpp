#include "admin/rejoin/unit_control.hpp"

#include "admin/rejoin/child_process.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "config/text/text.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::size_t unit_reply_bytes_max = 8192;
constexpr std::string_view claim_property = "ClaimedBySupervisor";

std::string systemctl(std::vector<std::string> words, const std::string& unit)
{
    words.insert(words.begin(), "/bin/systemctl");
    words.insert(words.end(), {"--", unit});
    return run_checked({std::move(words)}).output;
}

}  // namespace

unit_state parse_unit_state(std::string_view text)
{
    std::map<std::string_view, std::string_view> values;
    for (const auto line : config::split_list(text, '\n')) {
        if (const auto equals = line.find('='); equals != line.npos)
            values[line.substr(0, equals)] = line.substr(equals + 1);
    }
    if (values["LoadState"] == "not-found") throw failure{"the systemd unit does not exist"};
    const auto time_of = [&](std::string_view name) {
        return ha::number_from<std::uint64_t>(values[name], 10).value_or(0);
    };
    const auto state = values["ActiveState"];
    const bool has_failed_to_start =
        state == "failed" &&
        time_of("InactiveExitTimestampMonotonic") > time_of("ActiveEnterTimestampMonotonic");
    // systemctl stop ends a start by SIGTERM, which leaves the unit failed.
    if (has_failed_to_start && values["Job"].empty() && text.contains("status=15/TERM")) return {};
    return {.is_changing = !values["Job"].empty() || state == "activating" ||
                           state == "deactivating" || values["LoadState"] == "masked",
            .has_failed = state == "failed",
            .is_owed_a_start = has_failed_to_start || values.contains(claim_property)};
}

unit_control::unit_control(const std::string& unit)
{
    if (::geteuid() != 0) throw failure{"--supervise must be run by root"};
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0)
        throw failure{fmt::format("could not create a socket: {}", std::strerror(errno))};
    child_ = runtime::descriptor{ends[0]};
    const runtime::descriptor parent{ends[1]};
    const pid_t pid = ::fork();
    if (pid < 0) throw failure{fmt::format("could not fork: {}", std::strerror(errno))};
    if (pid > 0) return;
    child_.close();
    for (auto wanted = request::show; ::recv(parent.get(), &wanted, sizeof wanted, 0) > 0;) {
        std::string reply;
        try {
            reply = '+' + serve(wanted, unit);
        } catch (const std::exception& error) {
            reply = fmt::format("-{}", error.what());
        }
        ::send(parent.get(), reply.data(), reply.size(), MSG_NOSIGNAL);
    }
    ::_exit(0);
}

/// A file tells our own stop or repair from a clean stop by a person, also after a restart of the
/// supervisor.
std::string unit_control::serve(request wanted, const std::string& unit)
{
    const auto claim_file = fmt::format("/run/pgtorii-claimed.{}", unit);
    if (wanted == request::stop || wanted == request::claim) {
        if (!std::ofstream{claim_file})
            throw failure{
                fmt::format("could not create \"{}\": {}", claim_file, std::strerror(errno))};
        return wanted == request::stop ? systemctl({"stop"}, unit) : "";
    }
    if (wanted == request::reset) return systemctl({"reset-failed"}, unit);
    if (wanted == request::start) {
        systemctl({"start"}, unit);
        std::filesystem::remove(claim_file);
        return {};
    }
    auto shown = systemctl({"show", "--property=LoadState,ActiveState,Job,ExecStartPre,ExecStart,"
                                    "InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic"},
                           unit);
    if (shown.contains("ActiveState=active")) std::filesystem::remove(claim_file);
    if (std::filesystem::exists(claim_file)) shown += fmt::format("\n{}=yes", claim_property);
    return shown;
}

std::string unit_control::ask(request wanted)
{
    std::array<char, unit_reply_bytes_max> buffer{};
    ::send(child_.get(), &wanted, sizeof wanted, MSG_NOSIGNAL);
    const auto count = ::recv(child_.get(), buffer.data(), buffer.size(), 0);
    if (count <= 0) {
        child_.close();
        throw failure{"could not control the systemd unit"};
    }
    std::string text{buffer.data() + 1, static_cast<std::size_t>(count - 1)};
    if (buffer.front() != '+') throw failure{text};
    return text;
}

}  // namespace pgtorii::admin::rejoin
