#include "core/session/finish/catalog_checks.hpp"

#include "core/session/analyze/verdicts.hpp"
#include "core/session/cache/invalidation.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/internal_query.hpp"
#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/queries.hpp"

#include <fmt/format.h>

#include <array>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Sends the effect check, which is the first query, and the others. A Query would end the client's
/// unnamed statement, which may be too long to be made again. `name` is empty to prepare nothing.
void send_checks(session_home& home, server_link& link, std::span<const std::string> queries,
                 bool has_limit, const std::string& name)
{
    std::string first = "SELECT 1";
    // The client has committed, and must not wait for somebody's lock on a catalog.
    if (has_limit) first += ", pg_catalog.set_config('lock_timeout', '1s', true)";
    // This fails if the unknown code has dropped or replaced the statement.
    if (!name.empty() && link.statements[name].id == catalog_statement) {
        first += fmt::format(
            ", pg_catalog.int8div(1, pg_catalog.count(*)) FROM pg_catalog.pg_prepared_statement()"
            " WHERE pg_catalog.texteq(name, '{}') AND NOT from_sql",
            name);
    }
    run_within(home, link, first, internal_tag);
    if (name.empty())
        run_within(home, link, queries.front(), internal_tag);
    else
        run_prepared_within(home, link, name, queries.front());
    // The state check must not see the limit, and must be skipped if that was reached.
    if (has_limit && queries.size() > 1) {
        for (const auto* const sql : {"BEGIN", "COMMIT"}) run_within(home, link, sql, internal_tag);
    }
    for (const auto& sql : queries.subspan(1)) run_within(home, link, sql, internal_tag);
    send_internal_sync(home, link);
}

task<bool> run_checks(loss_parts session, server_link& link, std::span<const std::string> queries)
{
    auto& refuses_limit = session.client().catalog().refuses_set_config;
    auto name = fmt::format("{}effects", catalog_statement_prefix);
    // It would have to be closed before the next DO, which could list it.
    const bool follows_do =
        link.doubt == routing::doubt::hidden_text && !session.doubts().ddl_series.is_under_way();
    if (follows_do || session.record().prepared.find(name)) name.clear();
    for (bool has_limit = !refuses_limit;;) {
        send_checks(session.home(), link, queries, has_limit, name);
        if (co_await finish_internal(session, link, query_purpose::state_check)) {
            if (!has_limit) refuses_limit = true;
            co_return true;
        }
        const auto& error = session.work().own.error;
        const auto sqlstate = error ? error->sqlstate : std::string{};
        if (!name.empty()) link.statements[name] = {};
        if ((sqlstate == "22012" || sqlstate == "42501") && !name.empty())
            name.clear();
        else if (sqlstate != "42501" || !std::exchange(has_limit, false))
            co_return false;
    }
}

/// Runs the effect check. The session state check that would follow shares its round trip.
task<std::optional<routing::effect_check>> check_effects(loss_parts session, server_link& link)
{
    auto& own = session.work().own;
    auto queries = due_state_queries(session, link);
    queries.emplace(queries.begin(), routing::queries::effect_check);
    own.rows.emplace();
    const bool has_answer = co_await run_checks(session, link, queries);
    const auto rows = std::exchange(own.rows, std::nullopt).value_or(std::vector<std::string>{});
    if (!has_answer || rows.size() < queries.size()) co_return std::nullopt;
    std::optional<routing::effect_check> found;
    for (std::size_t i = 0; i < queries.size(); ++i) {
        std::array<std::string_view, 1> value;
        const std::span row{rows[rows.size() - queries.size() + i]};
        if (!routing::read_row(std::as_bytes(row), value)) continue;
        if (i == 0) found = routing::effect_check::read(value[0], link.effect_mark);
        own.prefetched.emplace_back(std::move(queries[i]), value[0]);
    }
    if (found) link.effect_mark = found->next_mark;
    co_return found;
}

/// Returns true if the transaction may have changed the catalog, whose entries are then stale.
bool report_changes(const client& client, const std::optional<routing::effect_check>& said)
{
    auto& cluster = client.cluster();
    const auto scope = said ? client.catalog().changes_in(*said) : routing::ddl_scope::cluster;
    if (scope == routing::ddl_scope::none) return false;
    cluster.suspect_catalog(client.catalog(), scope);
    if (said) client.catalog().keep_counters(said->shared);
    return true;
}

}  // namespace

task<> check_catalog(loss_parts session, server_link* link)
{
    auto& doubts = session.doubts();
    session.work().now.begin_catalog_check();
    std::optional<routing::effect_check> said;
    if (link) said = co_await check_effects(session, *link);
    if (said && std::exchange(doubts.of_namespace, false)) note_namespace(session, *said);
    if (said) doubts.has_temporary = said->has_temporary;
    auto& catalog = session.client().catalog();
    // A suspicion would overtake further transactions, and so on without end.
    if (std::exchange(doubts.is_overtaken, false))
        catalog.reread(said ? catalog.changes_in(*said) : routing::ddl_scope::database);
    const bool has_changed =
        std::exchange(doubts.of_catalog, false) && report_changes(session.client(), said);
    if (auto& tables = session.record().temporary; !said || !said->has_temporary) {
        tables.forget();
    } else if (has_changed || !tables.are_listed()) {
        tables.reset();
        tables.add(said->temporary_names, temporary_tables::kind::unknown);
    }
    if (has_changed) co_await note_catalog_written(session);
    end_writes(session.client(), doubts, session.caching());
    session.home().replies.ready_for_query(session.transaction().status());
    session.client().send_replies();
}

}  // namespace pgtorii::core
