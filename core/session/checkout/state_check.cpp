#include "core/session/checkout/state_check.hpp"

#include "core/base/sql_text.hpp"
#include "core/base/time_limits.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/lasting_state.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/route/route.hpp"
#include "core/settings/setting_kinds.hpp"
#include "core/settings/settings_check.hpp"
#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/queries.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace pgtorii::core {

using runtime::task;

namespace {

// One part of the state query. That query returns one text value of three lines: the kinds of state
// found; the roles and the session's settings; the statements created by PREPARE. All names are
// qualified, so search_path has no effect. State that cannot be queried (sequence values, the seed
// of random(), loaded libraries) keeps its pin. The characteristics of an open transaction are
// omitted.

struct state_probe {
    pinning::state_kind what;
    std::string_view sql;
};
constexpr std::array<state_probe, 4> state_probes{{
    {pinning::temporary_tables,
     ", (SELECT 'temporary tables' WHERE EXISTS (SELECT FROM pg_catalog.pg_depend WHERE"
     " refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_namespace'::pg_catalog.regclass AND"
     " refobjid OPERATOR(pg_catalog.=) pg_catalog.pg_my_temp_schema()))"},
    {pinning::listening,
     ", (SELECT 'LISTEN' WHERE EXISTS (SELECT FROM pg_catalog.pg_listening_channels()))"},
    {pinning::advisory_locks,
     ", (SELECT 'advisory locks' WHERE EXISTS (SELECT FROM pg_catalog.pg_locks WHERE"
     " locktype OPERATOR(pg_catalog.=) 'advisory' AND"
     " pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()))"},
    {pinning::held_cursors,
     ", (SELECT 'a cursor WITH HOLD' WHERE EXISTS (SELECT FROM pg_catalog.pg_cursor() WHERE"
     " is_holdable))"},
}};

/// Lists the settings that the session has changed. This takes about 1 ms, which listed_settings
/// avoids where it can.
constexpr std::string_view changed_settings =
    "SELECT pg_catalog.string_agg(name OPERATOR(pg_catalog.||) '='"
    " OPERATOR(pg_catalog.||) setting, E'\\x02' ORDER BY name)"
    " FROM pg_catalog.pg_show_all_settings() WHERE"
    " source OPERATOR(pg_catalog.=) 'session' AND"
    " name OPERATOR(pg_catalog.!~) "
    " '^(application_name|transaction_(isolation|read_only|deferrable))$'";

/// Yields lines two and three of the state query's result. The placeholder takes changed_settings
/// and the query for custom settings.
constexpr std::string_view settings_and_names =
    " OPERATOR(pg_catalog.||) E'\\n' OPERATOR(pg_catalog.||)"
    " pg_catalog.concat_ws(E'\\x01', session_user, current_user{})"
    " OPERATOR(pg_catalog.||) E'\\n' OPERATOR(pg_catalog.||)"
    " pg_catalog.concat_ws(E'\\x01', (SELECT pg_catalog.string_agg(name, E'\\x01') FROM"
    " pg_catalog.pg_prepared_statement() WHERE from_sql))";

/// Returns the query for the kinds of state in `state_kinds`. The other parts of its result are
/// empty.
std::string state_query(std::uint8_t state_kinds, std::string_view settings_sql)
{
    const bool checks_all = (state_kinds & pinning::anything) != 0;
    std::string sql = "SELECT pg_catalog.concat_ws(', '";
    for (const auto& each : state_probes) {
        if (checks_all || (state_kinds & each.what) != 0) sql += each.sql;
    }
    sql += ')';
    if (checks_all) return sql + fmt::format(fmt::runtime(settings_and_names), settings_sql);
    return sql + " OPERATOR(pg_catalog.||) E'\\n\\n'";
}

/// The three lines of the state query's result.
struct state_report {
    std::string found;
    std::string settings;
    std::string statements;
};

state_report parse_state_report(const std::string& value)
{
    const auto first = value.find('\n');
    const auto last = value.rfind('\n');
    if (first == std::string::npos || first == last) return {"an unreadable answer", {}, {}};
    return {.found = value.substr(0, first),
            .settings = value.substr(first + 1, last - first - 1),
            .statements = value.substr(last + 1)};
}

/// Returns the cache key of the expected settings, which depend on the pool and on the query.
std::string expected_settings_key(const client& client, const std::string& query)
{
    return fmt::format("{}\n{}\n{}", client.pool->key, client.pool->defaults_id.load(),
                       std::hash<std::string>{}(query));
}

/// Returns SQL that reads the session's recorded custom settings, which code may have changed or
/// reset.
std::string own_custom_sql(const session_settings::link_settings_ptr& settings)
{
    if (!settings) return {};
    std::vector<std::string_view> names;
    for (const auto& each : *settings) {
        if (each.name.contains('.')) names.emplace_back(each.name);
    }
    return custom_settings::values_sql(names);
}

std::string full_state_query(session_record& record, const custom_settings::known& custom,
                             bool lists_settings = true)
{
    const auto listed = lists_settings ? fmt::format(", ({})", changed_settings) : std::string{};
    return state_query(pinning::anything,
                       listed + custom.sql + own_custom_sql(record.settings.link_settings()));
}

/// Completes the answer to a full_state_query() that has not listed the settings.
void insert_settings(std::string& value, std::string_view list)
{
    const auto first_user = value.find('\x01', value.find('\n'));
    if (list.empty() || first_user == std::string::npos) return;
    const auto end = std::min(value.find('\x01', first_user + 1), value.rfind('\n'));
    value.insert(end, fmt::format("\x01{}", list));
}

/// Returns the state query's result for exactly the recorded settings. They are applied on top of
/// the defaults, in a transaction that is rolled back. Returns nullopt if that fails.
task<std::optional<std::string>>
learn_expected_settings(session_state& session, server_connection& server,
                        const session_settings::link_settings_ptr& settings,
                        const std::string& query)
{
    const bool is_nested = server.status != 'I';
    if (!co_await run_internal(session, server, is_nested ? "SAVEPOINT pgtorii_audit" : "BEGIN"))
        co_return std::nullopt;
    const auto* const reset = settings->empty()
                                  ? "RESET ROLE; RESET ALL"
                                  : "RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL";
    auto last = co_await run_internal(session, server, reset);
    for (const auto& each : *settings) {
        // A rollback does not undo SET seed, and pg_settings does not show it.
        if (last && each.name != "seed") last = co_await run_internal(session, server, each.sql);
    }
    std::optional<std::string> expected;
    if (last) last = co_await run_internal(session, server, query);
    if (last) expected = parse_state_report(last.value()).settings;
    const auto* const end =
        is_nested ? "ROLLBACK TO pgtorii_audit; RELEASE pgtorii_audit" : "ROLLBACK";
    if (server.is_broken() || !co_await run_internal(session, server, end)) co_return std::nullopt;
    if (expected)
        session.cluster().expected_settings_cache.learn(
            expected_settings_key(session.client, query), *settings, *expected);
    co_return expected;
}

/// Returns true if a state check may find a role or custom settings on a new connection.
bool has_visible_defaults(const client& client)
{
    const auto defaults = client.cluster().links.defaults_of(*client.pool);
    return defaults && std::ranges::any_of(defaults->values, [](const auto& each) {
               return each.first == "role" || each.first.contains('.');
           });
}

task<std::optional<std::string>> expected_settings(session_state& session,
                                                   server_connection& server,
                                                   const std::string& query, std::string_view found)
{
    auto settings = session.record.settings.link_settings();
    if (!settings) {
        const auto user = session.client.user();
        auto plain = fmt::format("{0}\x01{0}", user);
        if (found.substr(0, found.find('\x01')) != user ||
            (found == plain && !has_visible_defaults(session.client)))
            co_return plain;
        settings = std::make_shared<audited_settings::settings>();
    }
    if (const auto* const known = session.cluster().expected_settings_cache.find(
            expected_settings_key(session.client, query), *settings))
        co_return *known;
    co_return co_await learn_expected_settings(session, server, settings, query);
}

bool has_foreign_statements(const server_connection& server, std::string_view statements)
{
    while (!statements.empty()) {
        const auto end = statements.find('\x01');
        if (!server.statements.contains(std::string{statements.substr(0, end)})) return true;
        statements.remove_prefix(end == std::string_view::npos ? statements.size() : end + 1);
    }
    return false;
}

/// Returns true while the session has a statement that cannot be prepared on another connection.
bool has_long_statement(const pinning& pinning, const session_record& record)
{
    if ((pinning.state_kinds() & pinning::long_statement) == 0) return false;
    const auto unnamed = record.prepared.find({});
    bool is_found = unnamed && unnamed->is_cut;
    record.prepared.for_each_named(
        [&is_found](const prepared_ptr& each) { is_found |= each->is_cut; });
    return is_found;
}

bool is_pinned_by_temp_tables(const pinning& pinning, const pending_effects& effects)
{
    return effects.may_have_temporary() && (pinning.state_kinds() & pinning::temporary_tables) != 0;
}

enum class check_result : std::uint8_t {
    nothing,
    channels,  ///< Only LISTEN, which the listening connection can take over.
    locks,     ///< Advisory locks or cursors. They pin the session, but allow reads elsewhere.
    state,     ///< Unrecorded settings, temporary tables or prepared statements.
    no_answer,
};

/// Returns an SQL test that the server still has this statement. It looks for a substring, because
/// the server shows the whole Query that contained the PREPARE.
std::string is_unchanged_sql(const prepared_statement& statement)
{
    constexpr std::size_t compared_bytes_max = 8192;
    const bool is_comparable =
        statement.text.size() <= compared_bytes_max && is_ascii_sql(statement.text);
    return fmt::format(
        "EXISTS (SELECT FROM s WHERE name OPERATOR(pg_catalog.=) {} AND (NOT from_sql OR "
        "pg_catalog.strpos(pg_catalog.concat(statement, ';'), {}) OPERATOR(pg_catalog.>) 0))",
        quote_literal(statement.name), quote_literal(is_comparable ? statement.text + ';' : ";"));
}

/// Forgets the statements created by PREPARE that dynamic SQL has deallocated or replaced on
/// `server`. A replacement is then unrecorded state. Returns false if the query fails.
runtime::task<bool> check_sql_statements(session_state& session, server_connection& server)
{
    constexpr std::size_t checked_count_max = 100;  // PostgreSQL's limit on function arguments
    std::vector<std::string> names;
    std::string tests;
    session.record.prepared.for_each_named([&](const prepared_ptr& each) {
        if (!each->is_sql || !is_ascii_sql(each->name) || names.size() == checked_count_max) return;
        const auto entry = server.statements.find(each->name);
        if (entry == server.statements.end() || entry->second.id != each->id) return;
        tests.append(names.empty() ? "" : ", ").append(is_unchanged_sql(*each));
        names.push_back(each->name);
    });
    if (names.empty()) co_return true;
    const auto sql =
        "WITH s AS (SELECT * FROM pg_catalog.pg_prepared_statement()) SELECT pg_catalog.concat(" +
        tests + ')';
    const auto result = co_await run_internal(session, server, sql, query_purpose::state_check);
    const auto answer = result.value();  // t or f for each name
    if (!result || answer.size() != names.size()) co_return false;
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (answer[i] == 'f')
            forget_statements(session.record, session.checkout, session.work(), server, names[i]);
    }
    co_return true;
}

/// Checks a connection for all kinds of state, and clears residue::unknown_state if it can. The
/// recorded settings must have been replayed there.
task<check_result> check_all_state(session_state& session, server_connection& server)
{
    const auto custom = co_await query_custom_settings(session, server);
    if (!custom) co_return check_result::no_answer;
    const bool is_standby = server.residue.has(residue::unknown_state)
                                ? server.residue.has_unknown_standby_state()
                                : !session.is_main(server);
    // Assume no unlisted settings on a standby: code that is seen to call set_config() goes to the
    // primary.
    const bool may_hide_more = may_have_unlisted_settings(*custom, server) && !is_standby;
    const auto query = full_state_query(session.record, *custom);
    const auto state = co_await run_state_query(session, server, query);
    if (!state) co_return check_result::no_answer;
    const auto answer = parse_state_report(*state);
    const bool has_tables = answer.found.starts_with("temporary tables");
    if (!is_standby) session.effects.confirm_temporary(has_tables);
    const auto expected = co_await expected_settings(session, server, query, answer.settings);
    server.listed_settings.note_checked(answer.settings == expected);
    if (!expected || answer.settings.empty()) co_return check_result::no_answer;
    if (!co_await check_sql_statements(session, server)) co_return check_result::no_answer;
    if (may_hide_more || has_tables || has_foreign_statements(server, answer.statements))
        co_return check_result::state;
    if (answer.settings != *expected) {
        if (!is_standby || !server.residue.has(residue::unknown_state))
            co_return check_result::state;
        for (const auto& each : settings_between(*expected, answer.settings))
            session.record.settings.adopt(each);
        if (!session.record.settings.is_certain() || !co_await replay_settings(session, server))
            co_return check_result::no_answer;
    }
    server.residue.remove(residue::unknown_state);
    if (answer.found == "LISTEN") co_return check_result::channels;
    co_return answer.found.empty() ? check_result::nothing : check_result::locks;
}

/// Checks only for the kinds of state that the session was pinned for.
task<check_result> check_pin_causes(session_state& session, server_connection& server)
{
    const auto state =
        co_await run_state_query(session, server, state_query(session.pinning.state_kinds(), {}));
    if (!state) co_return check_result::no_answer;
    const auto found = parse_state_report(*state).found;
    if (found == "LISTEN") co_return check_result::channels;
    co_return found.empty() ? check_result::nothing : check_result::state;
}

/// If no connection has unknown state, the recorded settings determine name resolution again.
void confirm_recorded_state(session_state& session)
{
    if (has_unknown_state(session.checkout, session.effects)) return;
    session.effects.confirm_state();
    if (session.transaction.status() == 'I') session.record.settings.observe_namespace({});
}

task<> check_standby(session_state& session, server_connection& server)
{
    auto found = check_result::no_answer;
    // Try twice: a recovery conflict or a late cancel request may cancel the check.
    for (int tries = 0; tries < 2 && found == check_result::no_answer && !server.is_broken();
         ++tries) {
        if (co_await replay_state(session, server) == connection_readiness::lost) break;
        found = co_await check_all_state(session, server);
    }
    if (found < check_result::state) {
        co_await discover_lasting_state(session, server);
        co_return session.pinning.request_check();
    }
    if (!routing::is_unlikely(server.residue.uncertainty()) && !session.client.is_over())
        session.client.end_session(
            {.sqlstate = "57P01",
             .message =
                 fmt::format("could not read the session's state from server {}", server.node()),
             .detail = "A function that ran on that server may have changed settings."});
    drop_connection(session, server);
}

/// Applies the result of a state check on the primary, for a session that keeps its connection.
task<> apply_primary_result(session_state& session, server_connection& server, check_result found)
{
    auto& pinning = session.pinning;
    auto& tracker = session.record.tracker;
    const bool is_shared = session.checkout.shares_connections();
    if (!is_shared && found != check_result::nothing && found != check_result::no_answer &&
        !pinning.has_state())
        pinning.note_state("session state that a function has left", server.node());
    if (found >= check_result::state) {
        using cause = routing::session_tracker::pin_cause;
        co_return tracker.confirm_pin(session.effects.may_have_temporary() ? cause::temporary_tables
                                                                           : cause::code);
    }
    co_await discover_lasting_state(session, server);
    if (is_shared) co_return;
    tracker.unpin();
    // The end of a transaction that has written may still add state, or bring some back.
    if (found == check_result::nothing && !tracker.traits().transaction_written) {
        pinning.forget_state();
        pinning.forget_requests();
    }
}

task<> check_primary(session_state& session, server_connection& server)
{
    // Only a checkout can handle the failure of a deferred BEGIN.
    if (session.transaction.is_deferred()) co_return;
    auto found = check_result::no_answer;
    if (co_await replay_state(session, server) == connection_readiness::ready)
        found = co_await check_all_state(session, server);
    co_await apply_primary_result(session, server, found);
}

/// In session pooling, finds out whether the session could do without its connection to the
/// primary.
task<> check_suspected_state(session_state& session)
{
    auto* const server = session.checkout.connection_to(session.pinning.state_node());
    if (!server) co_return;
    auto found = check_result::no_answer;
    if (server->settings_version == session.record.settings.version())
        found = co_await check_all_state(session, *server);
    else if (co_await replay_settings(session, *server))
        found = co_await check_all_state(session, *server);
    co_await apply_primary_result(session, *server, found);
    show_read_pin(session);
    confirm_recorded_state(session);
}

/// In transaction pooling, finds out whether the session can release its connections.
task<> check_shared_connections(session_state& session)
{
    auto& checkout = session.checkout;
    auto& record = session.record;
    const bool checks_all = (session.pinning.state_kinds() & pinning::anything) != 0;
    // While temporary tables keep the session pinned, the full check is not worth its cost.
    if (auto* const primary = checkout.main_connection();
        primary && checks_all && !session.effects.search_path_may_differ() &&
        is_pinned_by_temp_tables(session.pinning, session.effects)) {
        // The check for catalog changes has just found the temporary tables.
        if (session.work().internal.has_prefetched()) co_return;
        const auto state =
            co_await run_state_query(session, *primary, state_query(pinning::temporary_tables, {}));
        if (!state || !parse_state_report(*state).found.empty()) co_return;
    }
    auto worst = check_result::nothing;
    server_connection* with_channels = nullptr;
    for (std::size_t i = 0; i < checkout.connections.size() && worst < check_result::state; ++i) {
        auto& server = *checkout.connections[i];
        if (server.settings_version != record.settings.version()) {
            // Replaying custom settings defines their names, which must be recorded for the
            // connection.
            co_await replay_definitions(session, server);
            if (!co_await replay_settings(session, server)) co_return;
        }
        const bool is_untouched = !server.residue.has(residue::pinning_state) &&
                                  !server.residue.has(residue::unknown_state) &&
                                  server.node() != checkout.main_node() &&
                                  server.node() != session.pinning.state_node();
        if (is_untouched) continue;
        if (checks_all)
            worst = std::max(worst, co_await check_all_state(session, server));
        else
            worst = std::max(worst, co_await check_pin_causes(session, server));
        if (worst == check_result::channels && !with_channels) with_channels = &server;
    }
    confirm_recorded_state(session);
    if (worst > check_result::channels) co_return;
    for (std::size_t i = 0; i < checkout.connections.size(); ++i)
        co_await discover_lasting_state(session, *checkout.connections[i]);
    if (with_channels) {
        session.pinning.note_state("LISTEN", with_channels->node());
        if (!co_await session.channels.share(*with_channels)) co_return;
    }
    for (const auto& each : checkout.connections) each->residue.remove(residue::pinning_state);
    session.pinning.unpin();
    session.pinning.forget_state();
    session.effects.confirm_temporary(false);
    record.tracker.unpin();
}

/// In session pooling, known state is looked for again only if the answer has been prefetched, or
/// would have been without a deferral.
bool is_check_worthwhile(const session_state& session)
{
    if (session.checkout.shares_connections()) return true;
    return !session.checkout.is_exclusive && !session.record.tracker.is_pinned_for_certain() &&
           (!session.pinning.has_state() || session.work().internal.has_prefetched() ||
            session.has_deferred_check());
}

bool is_check_needed(const session_state& session)
{
    return session.pinning.is_check_due() && is_check_worthwhile(session) &&
           !session.checkout.connections.empty() &&
           !has_long_statement(session.pinning, session.record);
}

/// Returns true if the session's second is not over, and neither another client nor a change in the
/// cluster waits for the check's result.
bool may_check_wait(const session_state& session)
{
    const auto& checkout = session.checkout;
    const auto& view = *session.cluster().view;
    const auto* const server = checkout.main_connection();
    if (!session.deferral || !session.deferral->has_time() ||
        !session.client.settings->defer_state_check || !server)
        return false;
    // EXECUTE is judged by the recorded text, which the code may have replaced.
    bool has_sql_statement = false;
    session.record.prepared.for_each_named(
        [&has_sql_statement](const prepared_ptr& each) { has_sql_statement |= each->is_sql; });
    if (has_sql_statement) return false;
    // A client that waits for a standby's pool slot would not wake the session.
    if (checkout.shares_connections() &&
        (checkout.connections.size() > 1 || !checkout.has_primary_slot() ||
         checkout.has_waiting_clients()))
        return false;
    return server->node() == view.primary && view.leaving < 0 && !session.cluster().paused &&
           view.is_current(server->node(), server->node_generation) &&
           !checkout.rejects_connections(server->node());
}

/// Returns true if the check that is due after a transaction on `server` may be deferred. Only user
/// code is likely to need the next one soon. Known state keeps reads on the primary until a check
/// finds that it is gone, and a listener's pin has a timer of its own.
bool may_defer_check(const session_state& session, const server_connection& server)
{
    return may_check_wait(session) && session.pinning.is_check_due() &&
           !routing::is_unlikely(server.residue.uncertainty()) &&
           !session.record.tracker.has_known_state() && !session.channels.is_listening();
}

}  // namespace

bool is_state_check_due(const session_state& session)
{
    return is_check_needed(session) && !session.transaction.is_open() &&
           !session.stream.drops_until_sync() &&
           std::ranges::all_of(session.checkout.connections, [](const auto& server) {
               return server->ledger.is_idle() && server->status == 'I' &&
                      server->cancels_under_way == 0;
           });
}

bool must_run_deferred_check(session_state& session)
{
    if (!is_check_needed(session)) {
        session.deferral->end();
        return false;
    }
    return !may_check_wait(session) && is_state_check_due(session);
}

state_prefetch due_state_queries(session_state& session, const server_connection& server)
{
    auto& record = session.record;
    const auto& pinning = session.pinning;
    const bool is_wanted =
        session.checkout.shares_connections()
            ? pinning.is_check_due() && !session.effects.ddl_series.is_under_way() &&
                  (pinning.state_kinds() & pinning::anything) != 0
            : server.residue.has(residue::unknown_state) && !record.tracker.is_pinned_for_certain();
    const bool is_due = is_wanted && !is_pinned_by_temp_tables(session.pinning, session.effects) &&
                        record.settings.is_certain() &&
                        server.settings_version == record.settings.version() &&
                        !has_long_statement(session.pinning, record);
    if (is_due && may_defer_check(session, server)) {
        session.deferral->defer();
        return {.is_deferred = true};
    }
    const auto custom = is_due ? session.client.catalog().settings.find(clock::now()) : nullptr;
    if (!custom) return {};
    using enum listed_settings::source;
    state_prefetch due{.full_query = full_state_query(record, *custom),
                       .source = server.listed_settings.source_for(server.settings),
                       .reads_names = !custom->names_sql.empty()};
    due.queries = {due.source == view ? due.full_query : full_state_query(record, *custom, false)};
    if (due.reads_names) due.queries.push_back(custom->names_sql);
    if (due.source == both) due.queries.emplace_back(changed_settings);
    if (due.source != view) due.queries.emplace_back("SHOW ALL");
    return due;
}

void save_state_rows(session_work& work, server_connection& server, state_prefetch sent,
                     std::span<const std::string> rows)
{
    using enum listed_settings::source;
    if (sent.queries.empty() || rows.size() < sent.queries.size()) return;
    std::vector<std::string> results;  // one value for each query before SHOW ALL
    for (const auto& each : rows.first(sent.queries.size() - (sent.source == view ? 0 : 1))) {
        std::array<std::string_view, 1> value;
        if (!routing::read_row(std::as_bytes(std::span{each}), value)) return;
        results.emplace_back(value[0]);
    }
    if (sent.reads_names) work.internal.prefetch(sent.queries[1], results[1]);
    const auto values = rows.subspan(results.size());
    if (sent.source == both) {
        server.listed_settings.remember(server.settings, values, results.back());
        insert_settings(results.front(), results.back());
    } else if (sent.source == show_all) {
        const auto list = server.listed_settings.confirm(server.settings, values);
        if (!list) return;  // the state check will run the full query
        insert_settings(results.front(), *list);
    }
    work.internal.prefetch(std::move(sent.full_query), std::move(results.front()));
}

task<> check_session_state(session_state& session)
{
    auto& settings = session.record.settings;
    if (!session.deferral && session.client.settings->defer_state_check &&
        has_unknown_primary_state(session.checkout, session.effects))
        session.deferral = std::make_unique<check_deferral>(session.cluster().deferred_checks,
                                                            session.client.events);
    session.pinning.clear_check_request();
    if (settings.is_certain() && !settings.has_uncommitted()) {
        if (session.checkout.shares_connections())
            co_await check_shared_connections(session);
        else
            co_await check_suspected_state(session);
    }
    session.pinning.note_check(has_unmovable_state(session));
    if (!session.deferral) co_return;
    // The OID of a role cannot be looked up while unknown code may have set another one.
    if (session.has_deferred_check() && settings.has_role_by_name())
        session.effects.note_unconfirmed_names();
    session.deferral->note_check(session.worker().loop);
}

task<> check_standby_state(session_state& session)
{
    auto& checkout = session.checkout;
    for (auto i = checkout.connections.size(); i > 0 && !session.transaction.is_open(); --i) {
        auto& server = *checkout.connections[i - 1];
        if (server.residue.has_unknown_standby_state()) co_await check_standby(session, server);
    }
    confirm_recorded_state(session);
}

task<> check_state_for_request(session_state& session, const request_route& route)
{
    auto& checkout = session.checkout;
    session.work().request.has_checked_state = true;
    co_await check_standby_state(session);
    if (session.client.is_over()) co_return;
    if (wants_primary_checked(session, route)) {
        if (session.has_deferred_check() && is_state_check_due(session)) {
            co_await check_session_state(session);
        } else {
            if (session.has_deferred_check()) session.deferral->abandon();
            co_await check_primary(session, *checkout.main_connection());
        }
    }
    show_read_pin(session);
    confirm_recorded_state(session);
}

runtime::task<> rule_out_implicit_state(session_state& session, server_connection& server)
{
    auto& client = session.client;
    const auto& checkout = session.checkout;
    if (checkout.shares_connections() || checkout.connections.size() > 1 ||
        client.settings->pin_unknown_functions == config::unknown_function_policy::trust ||
        client.catalog().has_no_implicit_state_since(session.pinning.last_request_at()) ||
        needs_effect_analysis(client, checkout))
        co_return;
    const auto began = clock::now();
    const auto code = co_await run_internal(session, server, routing::queries::implicit_state,
                                            query_purpose::state_check);
    if (server.is_broken() || client.is_over()) co_return;

    if (code && code.value().empty()) co_return client.catalog().note_no_implicit_state(began);
    client.end_session(
        {.sqlstate = "57P01",
         .message = "terminating connection because its server connection was replaced",
         .detail =
             code
                 ? fmt::format("The code of {} may have left session state there.", code.value())
                 : "Could not find out whether a trigger or a view has left session state there."});
}

}  // namespace pgtorii::core
