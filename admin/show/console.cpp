#include "admin/show/console.hpp"

#include "config/parameters/database_names.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "core/runtime/log/log.hpp"
#include "protocol/byte_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace pgtorii::admin {

namespace {

using runtime::awaitable;
using runtime::tuple_token;

constexpr std::string_view help = R"(
	SHOW HELP|CONFIG|DATABASES|POOLS|CLIENTS|SERVERS|USERS|VERSION|LISTS
	SHOW STATS|STATS_TOTALS|STATS_AVERAGES
	RELOAD
	PAUSE [<db>]
	RESUME [<db>]
	RECONNECT [<db>]
	KILL <db>
)";

/// The words of a command, without the semicolon at its end.
std::vector<std::string> words_of(std::string_view text)
{
    std::string flat{text};
    std::ranges::replace_if(flat, [](char c) { return c == '\t' || c == '\n' || c == '\r'; }, ' ');
    while (flat.ends_with(' ') || flat.ends_with(';')) flat.pop_back();
    std::vector<std::string> words;
    for (const auto word : config::split_list(flat, ' ')) words.emplace_back(word);
    return words;
}

void refuse(protocol::message_buffer& out, std::string message)
{
    out.error_response({.sqlstate = "08P01", .message = std::move(message)});
}

/// Removes double quotes. As in PgBouncer, a name is never case-folded.
std::string name_of(std::string_view word)
{
    if (word.size() < 2 || !word.starts_with('"') || !word.ends_with('"')) return std::string{word};
    return std::string{word.substr(1, word.size() - 2)};
}

}  // namespace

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
    const auto words = words_of(query.text);
    const auto keyword = words.empty() ? std::string{} : lower_case(words.front());
    const auto argument = words.size() == 2 ? words[1] : std::string{};
    constexpr std::string_view admin_commands[] = {"reload", "pause", "resume", "reconnect",
                                                   "kill"};
    if (keyword == "show" && words.size() == 2) {
        co_await show(lower_case(argument), query.is_admin, out);
    } else if (std::ranges::count(admin_commands, keyword) == 0 || words.size() > 2) {
        refuse(out, fmt::format("invalid command '{}', use SHOW HELP;", query.text));
    } else if (!query.is_admin) {
        refuse(out, "admin access needed");
    } else {
        auto refusal = co_await execute(query, keyword, name_of(argument), out);
        if (refusal.empty())
            out.command_complete(upper_case(keyword));
        else
            refuse(out, std::move(refusal));
    }
    co_return std::string{protocol::as_text(out.bytes())};
}

awaitable<> console::show(std::string_view what, bool is_admin, protocol::message_buffer& out)
{
    if (what == "help") {
        out.notice_response({.severity = "NOTICE",
                             .sqlstate = "00000",
                             .message = "Console usage",
                             .detail = std::string{help}});
        out.command_complete("SHOW");
        co_return;
    }
    const auto* const command = find_console_table(what);
    if (!command) {
        refuse(out, fmt::format("invalid command 'SHOW {}', use SHOW HELP;", what));
        co_return;
    }
    std::optional<core::census> snapshot;
    if (command->needs_session_list) {
        snapshot = co_await proxy_.databases()->list_sessions();
        if (!snapshot) {
            refuse(out, "could not collect the session list");
            co_return;
        }
    }
    auto table = command->make(
        {.proxy = proxy_,
         .session_list = snapshot ? &*snapshot : nullptr,
         .averages = period_.averages(proxy_.cluster()->figures().databases(), clock::now()),
         .asker = is_admin ? config::privilege::administrator : config::privilege::user});
    table.tag = "SHOW";
    encode(table, out);
}

/// Executes an administrative command. Returns the error message, or an empty string on success.
awaitable<std::string> console::execute(const core::console_request& query, std::string keyword,
                                        std::string database, protocol::message_buffer& out)
{
    if (keyword == "kill" && database.empty()) co_return "a database is required";
    if (!database.empty() && database == proxy_.settings()->console_database)
        co_return fmt::format("cannot {} admin db: {}", keyword, database);
    if (!database.empty() && !is_known_database(database))
        co_return fmt::format("no such database: {}", database);
    const auto context = fmt::format("console client {}", query.client);
    const auto what = fmt::format("console user \"{}\" asks to {}{}{}", query.user, keyword,
                                  database.empty() ? "" : " ", database);
    runtime::log::write(config::message_level::log, {}, {.message = what, .context = context});
    if (keyword == "resume") co_return resume(database);
    if (keyword == "pause") co_return co_await pause(query, std::move(database));
    if (keyword == "reload") {
        const auto result = co_await proxy_.reload();
        if (result.status == core::reload_status::rejected)
            co_return fmt::format("{}: {}", core::reload_rejected_message, result.detail());
        for (const auto& each : result.reasons)
            out.notice_response({.severity = "WARNING", .sqlstate = "55P02", .message = each});
    }
    if (keyword == "reconnect") proxy_.databases()->reconnect(database);
    if (keyword == "kill") {
        proxy_.databases()->pause(database);
        proxy_.databases()->end_sessions(database);
    }
    co_return std::string{};
}

/// As in PgBouncer, an incomplete PAUSE is undone if its client disconnects or cancels it.
awaitable<std::string> console::pause(const core::console_request& query, std::string database)
{
    if (proxy_.databases()->is_paused(database)) co_return "already suspended/paused";
    proxy_.databases()->pause(database);
    if (co_await proxy_.databases()->wait_until_unused(database, query.is_wanted))
        co_return std::string{};
    proxy_.databases()->resume(database);
    co_return "PAUSE was canceled before it completed";
}

/// Returns true if clients have used this database since startup. pgtorii has no other list of
/// databases.
bool console::is_known_database(const std::string& database) const
{
    const auto& settings = *proxy_.settings();
    if (config::definition_of(settings, database)) return true;
    return std::ranges::count(proxy_.cluster()->figures().databases(),
                              config::server_database_of(settings, database),
                              &core::database_counts::name) > 0;
}

std::string console::resume(const std::string& database)
{
    if (!proxy_.databases()->is_paused(database)) {
        return database.empty() ? "pooler is not paused/suspended"
                                : fmt::format("database {} is not paused", database);
    }
    proxy_.databases()->resume(database);
    return {};
}

}  // namespace pgtorii::admin
