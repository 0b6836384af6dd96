#include "admin/show/console.hpp"

#include "config/parameters/database_names.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "core/runtime/log.hpp"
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
    gate_.admin_tasks().spawn([this] { return sample(); });
}

/// Samples twice per period, so that the averages always cover at least half a period.
awaitable<> console::sample()
{
    runtime::timer pause{gate_.admin_tasks().home()};
    for (;;) {
        period_.take(gate_.cluster()->figures().databases(), clock::now());
        pause.expires_after(stats_period::length / 2);
        const auto [failure] = co_await pause.async_wait(tuple_token);
        if (failure) co_return;
    }
}

awaitable<std::string> console::answer(core::console_question asked)
{
    protocol::message_buffer out;
    const auto words = words_of(asked.text);
    const auto verb = words.empty() ? std::string{} : lower_case(words.front());
    const auto argument = words.size() == 2 ? words[1] : std::string{};
    constexpr std::string_view deeds[] = {"reload", "pause", "resume", "reconnect", "kill"};
    if (verb == "show" && words.size() == 2) {
        co_await show(lower_case(argument), out);
    } else if (std::ranges::count(deeds, verb) == 0 || words.size() > 2) {
        refuse(out, fmt::format("invalid command '{}', use SHOW HELP;", asked.text));
    } else if (!asked.may_act) {
        refuse(out, "admin access needed");
    } else {
        auto refusal = co_await act(asked, verb, name_of(argument), out);
        if (refusal.empty())
            out.command_complete(upper_case(verb));
        else
            refuse(out, std::move(refusal));
    }
    co_return std::string{protocol::as_text(out.bytes())};
}

awaitable<> console::show(std::string_view what, protocol::message_buffer& out)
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
    if (command->needs_census) {
        snapshot = co_await gate_.cluster()->take_census();
        if (!snapshot) {
            refuse(out, "could not collect the session list");
            co_return;
        }
    }
    auto table = command->make(
        {.gate = gate_,
         .everybody = snapshot ? &*snapshot : nullptr,
         .averages = period_.averages(gate_.cluster()->figures().databases(), clock::now())});
    table.tag = "SHOW";
    encode(table, out);
}

/// Executes an administrative command. Returns the error message, or an empty string on success.
awaitable<std::string> console::act(const core::console_question& asked, std::string verb,
                                    std::string database, protocol::message_buffer& out)
{
    if (verb == "kill" && database.empty()) co_return "a database is required";
    if (!database.empty() && database == gate_.settings()->console_database)
        co_return fmt::format("cannot {} admin db: {}", verb, database);
    // A command on an alias applies to the real database, including its other aliases.
    if (!database.empty()) database = config::server_database_of(*gate_.settings(), database);
    if (!database.empty() && !knows(database))
        co_return fmt::format("no such database: {}", database);
    const auto context = fmt::format("console client {}", asked.client);
    const auto what = fmt::format("console user \"{}\" asks to {}{}{}", asked.user, verb,
                                  database.empty() ? "" : " ", database);
    runtime::log::write(config::message_level::log, {}, {.message = what, .context = context});
    if (verb == "resume") co_return resume(database);
    if (verb == "pause") co_return co_await pause(asked, std::move(database));
    if (verb == "reload") {
        const auto result = co_await gate_.reload();
        if (result.status == core::reload_status::rejected)
            co_return fmt::format("{}: {}", core::reload_rejected_message, result.detail());
        for (const auto& each : result.reasons)
            out.notice_response({.severity = "WARNING", .sqlstate = "55P02", .message = each});
    }
    if (verb == "reconnect") gate_.cluster()->reconnect(database);
    if (verb == "kill") {
        gate_.cluster()->pause(database);
        gate_.cluster()->end_sessions(database);
    }
    co_return std::string{};
}

/// As in PgBouncer, an incomplete PAUSE is undone if its client disconnects or cancels it.
awaitable<std::string> console::pause(const core::console_question& asked, std::string database)
{
    if (gate_.cluster()->paused() && gate_.cluster()->paused()->contains(database))
        co_return "already suspended/paused";
    gate_.cluster()->pause(database);
    if (co_await gate_.cluster()->wait_until_unused(database, asked.is_wanted))
        co_return std::string{};
    gate_.cluster()->resume(database);
    co_return "PAUSE was canceled before it completed";
}

/// Returns true if clients have used this database since startup. pgtorii has no other list of
/// databases.
bool console::knows(const std::string& database) const
{
    return std::ranges::count(gate_.cluster()->figures().databases(), database,
                              &core::database_counts::name) > 0;
}

std::string console::resume(const std::string& database)
{
    const auto& paused = gate_.cluster()->paused();
    if (!paused || !paused->contains(database)) {
        return database.empty() ? "pooler is not paused/suspended"
                                : fmt::format("database {} is not paused", database);
    }
    gate_.cluster()->resume(database);
    return {};
}

}  // namespace pgtorii::admin
