#include "ha/watchdog/life_check_io.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/client/sql_connection_io.hpp"
#include "protocol/proxy_header.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <ifaddrs.h>
#include <net/if.h>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;
using runtime::awaitable;
using runtime::tuple_token;

/// Prefixes the result of a port check that is sent to a peer. The error follows, if there is one.
constexpr std::string_view port_result_prefix = "port ";
constexpr std::size_t port_cause_bytes_max = 300;
constexpr std::chrono::seconds interface_period = 1s;

void log_life_check(message_level level, const std::string& message, const std::string& detail = {})
{
    runtime::log::write(level, {}, {.message = message, .detail = detail});
}

std::chrono::seconds round_length(const config::settings& settings)
{
    return std::max<std::chrono::seconds>(settings.wd_interval, 1s);
}

/// Returns the timeout of one check, which is the same as in Pgpool-II.
std::chrono::milliseconds port_check_timeout(const config::settings& settings)
{
    return round_length(settings) / 2 + 1s;
}

/// Sanitizes an error text from a peer, because it will be logged.
std::string port_cause_from(std::string_view text)
{
    std::string cause{text.substr(0, port_cause_bytes_max)};
    std::ranges::replace_if(cause, [](unsigned char each) { return each < ' '; }, ' ');
    return cause;
}

/// Returns true if one of these interfaces is up; "any" matches all except the loopback interface.
bool is_any_interface_up(const config::string_list& names)
{
    ifaddrs* all = nullptr;
    if (::getifaddrs(&all) != 0) return true;  // assume that they are up
    constexpr unsigned working = IFF_UP | IFF_RUNNING;
    bool is_up = false;
    for (const auto* each = all; each && !is_up; each = each->ifa_next) {
        const bool is_monitored = names.contains(each->ifa_name) ||
                                  (names.contains("any") && (each->ifa_flags & IFF_LOOPBACK) == 0);
        is_up = is_monitored && (each->ifa_flags & working) == working;
    }
    ::freeifaddrs(all);
    return is_up;
}

}  // namespace

life_check::life_check(runtime::executor home, settings_ptr settings, const watchdog_config& config,
                       peer_network& network, listener notify)
    : home_(home),
      settings_(std::move(settings)),
      config_(config),
      network_(network),
      notify_(std::move(notify)),
      votes_(std::max(settings_->wd_life_point, 1),
             3 * round_length(*settings_) + 2 * port_check_timeout(*settings_)),
      wake_(home),
      tasks_(home)
{
    network_.listen([this](int peer_id, std::string_view text) {
        if (!text.starts_with(port_result_prefix)) return;
        votes_.on_peer_result(peer_id, port_cause_from(text.substr(port_result_prefix.size())),
                              clock::now());
        update_eligibility();
    });
}

void life_check::start()
{
    if (settings_->wd_lifecheck_method == config::lifecheck::query)
        tasks_.spawn([this] { return watch_ports(); });
    if (!settings_->wd_monitoring_interfaces_list.empty())
        tasks_.spawn([this] { return watch_interfaces(); });
}

awaitable<void> life_check::watch_ports()
{
    std::vector<const watchdog_node_config*> others;
    for (const auto& each : config_.nodes) {
        if (each.id != config_.consensus.self) others.push_back(&each);
    }
    for (;;) {
        const auto begun = clock::now();
        co_await check_ports(others);
        const auto has_failed = [this](const auto* each) { return !causes_[each->id].empty(); };
        if (std::ranges::any_of(others, has_failed)) {
            const auto found = causes_;
            co_await check_ports({&config_.own_node()});
            auto own = std::exchange(causes_, found)[config_.consensus.self];
            if (!own.empty() && own != own_cause_) {
                log_life_check(
                    message_level::warning,
                    "could not check the client ports of the other watchdog nodes",
                    fmt::format("wd_lifecheck_query also fails on the client port of this node: {}",
                                own));
            }
            own_cause_ = std::move(own);
        } else {
            own_cause_.clear();
        }
        send_results();
        update_eligibility();
        wake_.expires_at(begun + round_length(*settings_));
        const auto woken = co_await wake_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

/// Checks the ports concurrently, and stores the results in causes_.
awaitable<void> life_check::check_ports(std::vector<const watchdog_node_config*> nodes)
{
    pending_count_ = nodes.size();
    for (const auto* const each : nodes) tasks_.spawn([this, each] { return ask(each); });
    while (pending_count_ > 0) {
        wake_.expires_at(clock::time_point::max());
        const auto woken = co_await wake_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

awaitable<void> life_check::ask(const watchdog_node_config* node)
{
    const auto settings = settings_;
    const auto limit = port_check_timeout(*settings);
    const auto& user = settings->wd_lifecheck_user;
    node_config target;
    target.hostname = node->hostname;
    target.port = node->pgpool_port;
    target.login = {.user = user.empty() ? "postgres" : user,
                    .database = settings->wd_lifecheck_dbname,
                    .password = plain_password(settings->wd_lifecheck_password),
                    .allows_password_command = false};  // the peer is pgtorii
    target.connect_timeout = limit;
    // Try with and without a PROXY protocol header: only the other node knows whether its
    // proxy_protocol_networks contains this one.
    auto& needs_header = needs_proxy_header_[node->id];
    auto& cause = causes_[node->id];
    const auto until = clock::now() + limit;
    for (const bool sends_header : std::array{needs_header, !needs_header}) {
        sql_connection connection{
            home_, target, settings->ssl ? tls_ : nullptr,
            std::chrono::ceil<std::chrono::milliseconds>(until - clock::now())};
        if (sends_header) connection.set_preamble(protocol::local_proxy_header);
        const auto answer = co_await connection.ask(settings->wd_lifecheck_query);
        static_cast<void>(answer);
        const bool lacks_header = connection.cause().contains(protocol::proxy_header_required);
        if (!lacks_header || !needs_header) cause = connection.cause();
        if (!sends_header) needs_header = lacks_header;
        if (cause.empty() || !needs_header || clock::now() >= until) break;
    }
    if (--pending_count_ == 0) wake_.cancel();
}

void life_check::send_results()
{
    for (const auto& [peer_id, cause] : causes_) {
        if (peer_id == config_.consensus.self) continue;
        const auto before = votes_.result_for(peer_id);
        if (cause.empty())
            votes_.on_answer(peer_id);
        else if (own_cause_.empty())
            votes_.on_failure(peer_id);
        const auto responds = votes_.result_for(peer_id);
        // A disconnected peer is logged elsewhere.
        if (!responds || !network_.connection_error(peer_id).empty()) continue;
        network_.send_text(peer_id,
                           fmt::format("{}{}", port_result_prefix, *responds ? "" : cause));
        if (!*responds && before != responds) {
            log_life_check(message_level::warning,
                           fmt::format("wd_lifecheck_query failed on watchdog node {}", peer_id),
                           cause);
        }
    }
}

awaitable<void> life_check::watch_interfaces()
{
    runtime::timer pause{home_};
    for (;;) {
        const auto& names = settings_->wd_monitoring_interfaces_list;
        interface_failure_ = names.empty() || is_any_interface_up(names)
                                 ? ""
                                 : fmt::format("none of the interfaces {} is up", names.text);
        update_eligibility();
        pause.expires_after(interface_period);
        const auto woken = co_await pause.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

void life_check::update_eligibility()
{
    auto reason =
        interface_failure_.empty() ? votes_.ineligible_reason(clock::now()) : interface_failure_;
    if (reason == ineligible_reason_) return;
    if (reason.empty())
        log_life_check(message_level::log, "this node is eligible as watchdog leader again");
    else if (ineligible_reason_.empty())
        log_life_check(message_level::warning, "this node is not eligible as watchdog leader",
                       reason);
    ineligible_reason_ = std::move(reason);
    notify_(ineligible_reason_);
}

}  // namespace pgtorii::ha
