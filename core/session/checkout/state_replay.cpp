#include "core/session/checkout/state_replay.hpp"

#include "core/base/sql_text.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/internal_query.hpp"
#include "routing/sql/builtin_names.hpp"

#include <cstdint>

namespace pgtorii::core {

using runtime::task;

namespace {

constexpr std::string_view isolation_query = "SHOW default_transaction_isolation";

link_isolation isolation_named(std::string_view level)
{
    if (level == "serializable") return link_isolation::serializable;
    return level == "repeatable read" ? link_isolation::repeatable_read
                                      : link_isolation::read_committed;
}

/// Returns true if the connection will have another application_name than the client.
bool lacks_application_name_after(const client& client, const server_link& link,
                                  const std::vector<std::string>& statements)
{
    const bool resets = std::ranges::any_of(statements, [](std::string_view each) {
        return each == "RESET ALL" || each == "DISCARD ALL";
    });
    if (!resets) return lacks_application_name(client, link);
    return std::ranges::any_of(link.parameters, [&client](const auto& at_login) {
        return at_login.first == "application_name" && at_login.second != client.application_name();
    });
}

/// Runs the statements and the rest of the session's setup in one round trip. Each is a Query of
/// its own, because it may change how the server reads the next.
task<bool> replay_in_one_batch(session_state& session, server_link& link,
                               const std::vector<std::string>& statements)
{
    auto& home = session.home();
    const auto& names = session.record.custom_names;
    const bool is_idle = link.status == 'I';
    const auto defining = is_idle ? link.custom_names.statement_for(names) : std::string{};
    const bool asks_isolation =
        is_idle && link.isolation == link_isolation::unknown && !session.is_main(link);
    {
        const server_link::scoped_cork cork{link};
        for (const auto& each : statements) send_internal_query(home, link, each);
        if (lacks_application_name_after(session.client, link, statements))
            send_internal_query(home, link, application_name_sql(session.client));
        if (!defining.empty()) send_internal_query(home, link, defining);
        if (asks_isolation) send_internal_query(home, link, isolation_query);
    }
    const auto result = co_await finish_internal(session, link);
    if (!defining.empty()) link.custom_names.add_known(names);
    if (result && asks_isolation) link.isolation = isolation_named(result.value());
    co_return result.has_succeeded;
}

/// After a failure, starts from the defaults and awaits each statement, to find the one that the
/// server refuses. There is none if the cause was a setting of the previous session.
task<bool> replay_one_by_one(session_state& session, server_link& link, bool discards_all)
{
    auto& settings = session.record.settings;
    link.settings = session_settings::with_unknown(link.settings);
    // The reset would destroy state that is not recorded.
    if (link.is_broken() || link.status != 'I' || !settings.is_certain() ||
        link.residue.has(residue::unknown_state))
        co_return false;
    link.settings_version = server_link::unknown_version;
    auto statements = session_settings::statements_between(link.settings, settings.link_settings());
    statements.emplace(statements.begin(), discards_all ? "DISCARD ALL" : "DISCARD PLANS");
    for (const auto& each : statements) {
        if (co_await run_internal(session, link, each)) continue;
        session.work().internal.note_refused_setting(each);
        co_return false;
    }
    co_return true;
}

}  // namespace

task<bool> learn_isolation(session_state& session, server_link& link)
{
    if (link.isolation != link_isolation::unknown) co_return true;
    if (link.residue.has(residue::read_transaction)) co_return true;
    const auto level = co_await run_internal(session, link, isolation_query);
    if (level) link.isolation = isolation_named(level.value());
    co_return level.has_succeeded;
}

std::string application_name_sql(const client& client)
{
    return "SET application_name TO " + quote_literal(client.application_name());
}

task<bool> replay_settings(session_state& session, server_link& link)
{
    auto& record = session.record;
    const auto wanted = record.settings.version();
    const auto settings = record.settings.link_settings();
    const bool needs_full_comparison =
        link.settings_version == server_link::unknown_version ||
        (record.settings.is_certain() && !record.settings.is_in_order());
    auto statements = needs_full_comparison
                          ? session_settings::statements_between(link.settings, settings)
                          : record.settings.statements_after(link.settings_version);
    if (link.residue.has(residue::foreign_plans) &&
        (statements.empty() || statements.back() != "DISCARD PLANS"))
        statements.emplace_back("DISCARD PLANS");
    if (statements.empty()) {
        link.settings_version = wanted;
        link.settings = settings;
        co_return true;
    }
    const bool discards_plans = statements.back() == "DISCARD PLANS";
    const bool discards_all = statements.front() == "DISCARD ALL";
    if (!needs_full_comparison ||
        !session_settings::have_same_characteristics(link.settings, settings))
        link.isolation = link_isolation::unknown;
    bool is_replayed = co_await replay_in_one_batch(session, link, statements);
    if (!is_replayed) is_replayed = co_await replay_one_by_one(session, link, discards_all);
    if (!is_replayed) co_return false;
    if (discards_all) link.statements.clear();
    if (discards_plans) link.note_plans_discarded();
    link.settings_version = wanted;
    link.settings = settings;
    co_return true;
}

}  // namespace pgtorii::core
