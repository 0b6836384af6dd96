#include "admin/show/console.hpp"

#include "config/parameters/database_names.hpp"
#include "core/base/ascii.hpp"
#include "core/runtime/log/log.hpp"
#include "protocol/byte_reader.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

namespace pgtorii::admin {

namespace {

using runtime::awaitable;
using runtime::tuple_token;

constexpr std::string_view help = R"(
	SHOW HELP|CONFIG|DATABASES|POOLS|CLIENTS|SERVERS|USERS|VERSION
	SHOW PEERS|PEER_POOLS|SOCKETS|ACTIVE_SOCKETS|LISTS|MEM|STATE
	SHOW DNS_HOSTS|DNS_ZONES
	SHOW STATS|STATS_TOTALS|STATS_AVERAGES|TOTALS
	SET key = value
	RELOAD
	PAUSE [<db>]
	RESUME [<db>]
	DISABLE <db>
	ENABLE <db>
	RECONNECT [<db>]
	WAIT_CLOSE [<db>]
	KILL [<db>]
	KILL_CLIENT <client_id>
	SHUTDOWN [WAIT_FOR_SERVERS|WAIT_FOR_CLIENTS]
)";

constexpr const char* census_failure = "could not collect the session list";

/// Drivers set these when they connect. The console accepts them from any user, and ignores them.
bool is_driver_setting(std::string_view name)
{
    constexpr std::string_view names[] = {"application_name",
                                          "client_encoding",
                                          "datestyle",
                                          "default_transaction_isolation",
                                          "extra_float_digits",
                                          "standard_conforming_strings",
                                          "timezone"};
    return std::ranges::contains(names, lower_case(name));
}

std::string invalid_command(std::string_view text)
{
    return fmt::format("invalid command '{}', use SHOW HELP;", text);
}

/// Returns true if a session of that name, or of any if it is empty, is left on the servers that
/// the name had before a reload.
bool has_outdated_session(const core::census& all, std::string_view name)
{
    return std::ranges::any_of(all.sessions, [name](const core::session_facts& each) {
        return each.has_outdated_definition && (name.empty() || each.login_database == name);
    });
}

}  // namespace

/// A command for administrators.
struct console::action {
    std::string_view keyword;
    outcome (console::*run)(call);
    bool names_database = false;
};

const console::action* console::find_action(std::string_view keyword)
{
    static constexpr action actions[] = {
        {"set", &console::set},
        {"reload", &console::reload},
        {"pause", &console::pause, true},
        {"resume", &console::resume, true},
        {"disable", &console::set_disabled, true},
        {"enable", &console::set_disabled, true},
        {"reconnect", &console::reconnect, true},
        {"wait_close", &console::wait_close, true},
        {"kill", &console::kill, true},
        {"kill_client", &console::kill_client},
        {"shutdown", &console::shut_down},
    };
    const auto* const found = std::ranges::find(actions, keyword, &action::keyword);
    return found == std::end(actions) ? nullptr : found;
}

void console::start()
{
    proxy_.admin_tasks().spawn([this] { return sample(); });
}

/// Samples the counters for SHOW STATS twice per averaging period, so that the averages always
/// cover at least half a period.
awaitable<> console::sample()
{
    runtime::timer pause{proxy_.admin_tasks().home()};
    for (;;) {
        period_.take(proxy_.cluster()->figures().databases(), clock::now());
        pause.expires_after(stats_period::length / 2);
        const auto [failure] = co_await pause.async_wait(tuple_token);
        if (failure) co_return;
    }
}

awaitable<std::string> console::answer(core::console_request query)
{
    protocol::message_buffer out;
    const auto command = parse_console_command(query.text);
    std::string refusal;
    if (!command)
        refusal = invalid_command(query.text);
    else if (command->keyword == "show" && !command->argument.empty())
        refusal = co_await show({query, *command, out});
    else
        refusal = co_await execute({query, *command, out});
    if (!refusal.empty()) out.error_response({.sqlstate = "08P01", .message = std::move(refusal)});
    co_return std::string{protocol::as_text(out.bytes())};
}

console::outcome console::show(call asked)
{
    const auto what = lower_case(asked.command.argument);
    if (what == "help") {
        asked.out.notice_response({.severity = "NOTICE",
                                   .sqlstate = "00000",
                                   .message = "Console usage",
                                   .detail = std::string{help}});
        asked.out.command_complete("SHOW");
        co_return "";
    }
    const auto* const table = find_console_table(what);
    if (!table) co_return invalid_command("SHOW " + what);
    std::optional<core::census> snapshot{std::in_place};
    if (table->needs_session_list) snapshot = co_await proxy_.databases()->list_sessions();
    if (!snapshot) co_return census_failure;
    const console_source source{.proxy = proxy_,
                                .period = period_,
                                .census = *snapshot,
                                .asker = asked.query.is_admin ? config::privilege::administrator
                                                              : config::privilege::user};
    encode(table->make(source), source.is_extended(), asked.out);
    co_return "";
}

console::outcome console::execute(call asked)
{
    const auto& command = asked.command;
    const auto* const found = find_action(command.keyword);
    if (!found) co_return invalid_command(asked.query.text);
    if (command.keyword == "set" && is_driver_setting(command.argument)) {
        asked.out.notice_response(
            {.severity = "NOTICE", .sqlstate = "00000", .message = "SET ignored"});
        asked.out.command_complete("SET");
        co_return "";
    }
    if (!asked.query.is_admin) co_return "admin access needed";
    auto refusal = found->names_database ? check_database(command) : "";
    if (!refusal.empty()) co_return refusal;
    const auto context = fmt::format("console client {}", asked.query.client);
    const auto what =
        fmt::format("console user \"{}\" asks to {}{}{}", asked.query.user, command.keyword,
                    command.argument.empty() ? "" : " ", command.argument);
    runtime::log::write(config::message_level::log, {}, {.message = what, .context = context});
    refusal = co_await (this->*found->run)(asked);
    if (refusal.empty()) asked.out.command_complete(upper_case(command.keyword));
    co_return refusal;
}

std::string console::check_database(const console_command& command) const
{
    const auto& settings = *proxy_.settings();
    const auto& name = command.argument;
    if (name.empty()) return {};
    if (name == settings.console_database)
        return fmt::format("cannot {} admin db: {}", command.keyword, name);
    const auto known = known_database_names(proxy_);
    // An alias for "*" makes every name one of a database that is known.
    if (known.contains(name) || known.contains(config::server_database_of(settings, name)) ||
        config::definition_of(settings, name))
        return {};
    return fmt::format("no such database: {}", name);
}

console::outcome console::wait_for_census(call asked,
                                          std::function<bool(const core::census&)> is_over)
{
    constexpr std::chrono::milliseconds poll_period{100};
    runtime::timer poll{proxy_.admin_tasks().home()};
    while (asked.query.is_wanted()) {
        const auto snapshot = co_await proxy_.databases()->list_sessions();
        if (!snapshot) co_return census_failure;
        if (is_over(*snapshot)) co_return "";
        poll.expires_after(poll_period);
        const auto [stopped] = co_await poll.async_wait(tuple_token);
        if (stopped) break;
    }
    co_return fmt::format("{} was canceled before it completed", upper_case(asked.command.keyword));
}

console::outcome console::set(call asked)
{
    const auto refused = co_await proxy_.set_pgbouncer_setting(lower_case(asked.command.argument),
                                                               asked.command.value);
    if (!refused) co_return "";
    co_return fmt::format("SET failed: {}{}{}", refused->message,
                          refused->detail.empty() ? "" : ". ", refused->detail);
}

console::outcome console::reload(call asked)
{
    if (!asked.command.argument.empty()) co_return invalid_command(asked.query.text);
    const auto result = co_await proxy_.reload();
    if (result.status == core::reload_status::rejected)
        co_return fmt::format("{}: {}", core::reload_rejected_message, result.detail());
    for (const auto& each : result.reasons)
        asked.out.notice_response({.severity = "WARNING", .sqlstate = "55P02", .message = each});
    co_return "";
}

/// As in PgBouncer, an incomplete PAUSE is undone if its client disconnects or cancels it.
console::outcome console::pause(call asked)
{
    auto& databases = *proxy_.databases();
    const auto& name = asked.command.argument;
    if (databases.is_paused(name)) co_return "already suspended/paused";
    databases.pause(name);
    const auto is_settled = [&](const core::census& all) {
        return !databases.is_paused(name) || !has_outdated_session(all, name);
    };
    // A pause of all names covers every cluster anyway.
    for (bool must_wait = !name.empty(); must_wait;) {
        const auto failure = co_await wait_for_census(asked, is_settled);
        must_wait =
            failure == census_failure && proxy_.availability() != ha::availability::stopping;
    }
    if (co_await databases.wait_until_unused(name, asked.query.is_wanted)) co_return "";
    databases.resume(name);
    co_return "PAUSE was canceled before it completed";
}

console::outcome console::resume(call asked)
{
    const auto& name = asked.command.argument;
    if (proxy_.databases()->is_paused(name)) {
        proxy_.databases()->resume(name);
        co_return "";
    }
    if (proxy_.availability() == ha::availability::stopping) co_return "pooler is shutting down";
    co_return name.empty() ? "pooler is not paused/suspended"
                           : fmt::format("database {} is not paused", name);
}

console::outcome console::set_disabled(call asked)
{
    if (asked.command.argument.empty()) co_return "a database is required";
    proxy_.databases()->set_disabled(asked.command.argument, asked.command.keyword == "disable");
    // A worker answers a census after it has learned of the change.
    co_return co_await wait_for_census(asked, [](const core::census&) { return true; });
}

console::outcome console::reconnect(call asked)
{
    proxy_.databases()->reconnect(asked.command.argument);
    co_return "";
}

/// Waits until the server connections that RECONNECT or a reload has replaced are closed.
console::outcome console::wait_close(call asked)
{
    const auto& name = asked.command.argument;
    const bool is_defined = config::definition_of(*proxy_.settings(), name) != nullptr;
    const auto pool_name = is_defined ? name : config::server_database_of(*proxy_.settings(), name);
    const auto is_meant = [&](bool has_definition, const std::string& pool) {
        return name.empty() || (has_definition == is_defined && pool == pool_name);
    };
    const auto are_closed = [&](const core::census& all) {
        const auto holds_outdated = [&](const core::session_facts& each) {
            return is_meant(each.is_defined, each.pool_name()) &&
                   std::ranges::any_of(each.links, &core::link_facts::is_outdated);
        };
        const auto is_outdated = [&](const core::parked_link_facts& each) {
            return is_meant(each.is_defined, each.database) && each.link.is_outdated;
        };
        return !has_outdated_session(all, name) &&
               std::ranges::none_of(all.sessions, holds_outdated) &&
               std::ranges::none_of(all.parked, is_outdated);
    };
    co_return co_await wait_for_census(asked, are_closed);
}

console::outcome console::kill(call asked)
{
    if (asked.command.argument.empty() && !proxy_.settings()->console_extended_columns)
        co_return "a database is required";
    proxy_.databases()->pause(asked.command.argument);
    proxy_.databases()->end_sessions(asked.command.argument);
    proxy_.databases()->reconnect(asked.command.argument);
    co_return "";
}

console::outcome console::kill_client(call asked)
{
    const auto& text = asked.command.argument;
    const auto* const end = text.data() + text.size();
    std::uint64_t id = 0;
    if (const auto read = std::from_chars(text.data(), end, id);
        read.ec != std::errc{} || read.ptr != end)
        co_return "invalid client pointer supplied";
    const auto is_absent = [id](const core::census& all) {
        return id == 0 || std::ranges::none_of(all.sessions, [id](const core::session_facts& each) {
                   return each.pid == id && each.activity != core::session_activity::leaving;
               });
    };
    const auto snapshot = co_await proxy_.databases()->list_sessions();
    if (!snapshot) co_return census_failure;
    if (is_absent(*snapshot)) co_return "client not found";
    proxy_.cluster()->signal_session(static_cast<std::uint32_t>(id),
                                     core::session_signal::terminate);
    co_return co_await wait_for_census(asked, is_absent);
}

console::outcome console::shut_down(call asked)
{
    const auto how = lower_case(asked.command.argument);
    if (!how.empty() && how != "wait_for_servers" && how != "wait_for_clients")
        co_return invalid_command(asked.query.text);
    const auto& settings = *proxy_.settings();
    if (!settings.is_from_pgbouncer_ini && !settings.console_extended_columns)
        co_return "SHUTDOWN requires console_extended_columns";
    auto mode = core::stop_mode::fast;
    if (how == "wait_for_servers") mode = core::stop_mode::draining;
    if (how == "wait_for_clients") mode = core::stop_mode::smart;
    // The response must reach the session before the shutdown does.
    boost::asio::post(proxy_.admin_tasks().home(), [this, mode] { proxy_.stop(mode); });
    co_return "";
}

}  // namespace pgtorii::admin
