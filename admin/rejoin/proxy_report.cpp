#include "admin/rejoin/proxy_report.hpp"

#include "admin/cli/own_account.hpp"
#include "admin/pcp_client/pcp_client_io.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "admin/pcp_client/pcp_client_record.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <netdb.h>
#include <sstream>
#include <sys/socket.h>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::chrono::seconds pcp_timeout{3};

/// Sends a PCP request to one pgtorii, and returns the rows of the response.
std::vector<pcp_client::row_reader>
send_request(pcp_client::request wanted, const init::address& proxy, const std::string& user)
{
    using namespace pcp_client;
    const auto server = connect_to(proxy.host, proxy.port, pcp_timeout);
    std::ostringstream warnings;
    const auto file = password_file_path();
    const auto password = read_password(file, server.host, proxy.port, user, warnings);
    conversation exchange{user, password ? password->copy() : config::secret{}, std::move(wanted)};
    run_conversation(exchange, server.socket, nullptr);
    send_terminate(server.socket, nullptr);
    if (exchange.failure().empty()) return {exchange.rows().begin(), exchange.rows().end()};
    if (password) throw pcp_client::refused{exchange.failure()};
    throw pcp_client::refused{
        fmt::format("{}\"{}\" has no password for PCP user \"{}\" at host \"{}\", port {}",
                    warnings.view(), file, user, server.host, proxy.port)};
}

/// Sends the request of one of the pcp_* programs.
std::vector<pcp_client::row_reader>
send_program_request(std::string_view program, const init::address& proxy, const std::string& user)
{
    return send_request(pcp_client::make_request(*pcp_client::find_program(program), {}), proxy,
                        user);
}

proxy_report query_proxy(const init::address& proxy, const std::string& user)
{
    proxy_report report{.proxy = proxy, .user = user};
    // Read the history before the nodes, so that a failover that ends in between shows its new
    // primary.
    for (const auto& event : send_program_request("pcp_failover_history", proxy, user)) {
        if ((event[1] == "failover" || event[1] == "switchover") && event[7] == "in progress")
            report.is_failover_running = true;
        if (event[1] == "pause" && event[7] == "in progress") report.is_paused = true;
    }
    std::map<std::string, std::string> settings;
    for (const auto& row : send_program_request("pcp_pool_status", proxy, user))
        settings[row[0]] = row[1];
    const auto& mode = settings["synchronous_mode"];
    report.has_synchronous_mode = mode == "on" || mode == "strict";
    for (const auto& node : send_program_request("pcp_node_info", proxy, user)) {
        // The field positions and codes are those of admin/pcp/pcp_answers.cpp.
        backend found{.address = {node[0], ha::number_from<int>(node[1], 10).value_or(0)},
                      .is_up = node[2] == "1" || node[2] == "2",
                      .is_primary = node[6] == "2"};
        constexpr std::string_view prefix = "backend_hostname";
        for (const auto& [name, value] : settings) {
            if (!name.starts_with(prefix) || value != node[0]) continue;
            const auto id = name.substr(prefix.size());
            if (settings["backend_port" + id] != node[1]) continue;
            found.id = id;
            found.application_name = settings["backend_application_name" + id];
        }
        report.backends.push_back(std::move(found));
    }
    return report;
}

bool is_this_host(const std::string& host)
{
    if (host.empty() || host.starts_with('/')) return true;
    addrinfo* found = nullptr;
    if (::getaddrinfo(host.c_str(), nullptr, nullptr, &found) != 0) return false;
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> addresses{found, &::freeaddrinfo};
    for (const auto* each = found; each != nullptr; each = each->ai_next) {
        const runtime::descriptor probe{::socket(each->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
        if (::bind(probe.get(), each->ai_addr, each->ai_addrlen) == 0) return true;
    }
    return false;
}

std::string pcp_user_of(const options& opts)
{
    return opts.pcp_user.empty() ? own_account().name : opts.pcp_user;
}

}  // namespace

const backend* proxy_report::primary() const
{
    const auto found = std::ranges::find_if(backends, &backend::is_primary);
    return found == backends.end() ? nullptr : &*found;
}

const backend* proxy_report::local_backend(const std::string& port) const
{
    const backend* found = nullptr;
    for (const auto& each : backends) {
        if (std::to_string(each.address.port) != port || !is_this_host(each.address.host)) continue;
        if (found) return nullptr;
        found = &each;
    }
    return found;
}

node_standing proxy_report::standing_of(const backend& node) const
{
    try {
        const auto rows =
            send_request({.type = 'i', .body = node.id + '\0', .answer = 'i'}, proxy, user);
        if (rows.empty()) throw pcp_client::refused{"the response is empty"};
        return {.is_detached = rows[0][0] == "1", .is_stalled = rows[0][1] == "1"};
    } catch (const pcp_client::refused& error) {
        throw no_primary{fmt::format("could not ask pgtorii about this server: {}", error.what())};
    }
}

bool proxy_report::register_slot(const backend& standby) const
{
    try {
        send_request({.type = 'S', .body = standby.id + '\0', .answer = 's'}, proxy, user);
        return true;
    } catch (const pcp_client::refused&) {
        return false;
    }
}

proxy_report query_proxies(const options& opts)
{
    const auto user = pcp_user_of(opts);
    std::optional<proxy_report> report;
    std::string causes;
    for (const auto& proxy : opts.proxies) {
        try {
            report = query_proxy(proxy, user);
            if (report->primary()) break;
        } catch (const pcp_client::refused& error) {
            causes += fmt::format("\n{}", error.what());
        }
    }
    if (!report) throw no_primary{"could not ask pgtorii for the primary:" + causes};
    return *report;
}

bool request_primary_restart(const options& opts, const std::string& node_id)
{
    return std::ranges::any_of(opts.proxies, [&](const init::address& proxy) {
        try {
            const auto rows = send_request({.type = 'q', .body = node_id + '\0', .answer = 'q'},
                                           proxy, pcp_user_of(opts));
            return !rows.empty() && rows[0][0] == "1";
        } catch (const pcp_client::refused&) {
            return false;
        }
    });
}

void announce_to_proxies(const options& opts, const std::string& node_id,
                         const std::string& activity)
{
    for (const auto& proxy : opts.proxies) {
        try {
            send_request({.type = 'h', .body = node_id + '\0' + activity + '\0', .answer = 'h'},
                         proxy, pcp_user_of(opts));
        } catch (const pcp_client::refused&) {
            continue;
        }
    }
}

}  // namespace pgtorii::admin::rejoin
