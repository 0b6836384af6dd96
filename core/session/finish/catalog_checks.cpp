#include "core/session/finish/catalog_checks.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/send/effect_checks.hpp"
#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/queries.hpp"

#include <array>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

task<query_result> run_checks(session_state& session, server_link& link,
                              std::span<const std::string> state_queries)
{
    auto& refuses_limit = session.client.catalog().refuses_set_config;
    // Prepared checks would have to be closed before the next DO, which could list them.
    const bool follows_do = link.residue.uncertainty() == routing::uncertainty::hidden_text &&
                            !session.effects.ddl_series.is_under_way();
    check_options options{.limits_lock_waits = !refuses_limit,
                          .prepares = !follows_do && may_prepare_checks(session.record)};
    for (;;) {

        send_checks(session.home(), link, state_queries, options);
        auto result = co_await finish_internal(session, link, query_purpose::state_check);
        if (result) {
            if (!options.limits_lock_waits) refuses_limit = true;
            co_return result;
        }
        const auto* const error = session.work().internal.last_error();
        const auto sqlstate = error ? error->sqlstate : std::string{};
        if (options.prepares) forget_prepared_checks(link);
        if ((sqlstate == "22012" || sqlstate == "42501") && options.prepares)
            options.prepares = false;
        else if (sqlstate != "42501" || !std::exchange(options.limits_lock_waits, false))
            co_return result;
    }
}

/// Asks the server whether the catalog or name resolution has changed. The session state check that
/// would follow shares its round trip.
task<std::optional<routing::effect_check>> check_effects(session_state& session, server_link& link)
{

    auto state = due_state_queries(session, link);
    const auto result = co_await run_checks(session, link, state.queries);
    const auto& rows = result.rows;
    std::array<std::string_view, 1> value;
    if (!result || rows.size() < 2 || !routing::read_row(std::as_bytes(std::span{rows[1]}), value))
        co_return std::nullopt;
    session.work().internal.prefetch(std::string{routing::queries::effect_check},
                                     std::string{value[0]});
    save_state_rows(session.work(), link, std::move(state), std::span{rows}.subspan(2));
    co_return link.catalog_counters.take(value[0], session.now());
}

/// Returns true if the transaction may have changed the catalog, whose entries are then stale.
bool report_changes(const client& client, const std::optional<routing::effect_check>& check)
{
    auto& cluster = client.cluster();
    const auto scope = check ? client.catalog().changes_in(*check) : routing::ddl_scope::cluster;
    if (scope == routing::ddl_scope::none) return false;
    cluster.note_possible_ddl(client.catalog(), scope);
    if (check) client.catalog().keep_counters(check->shared);
    return true;
}

}  // namespace

task<> check_catalog(session_state& session, server_link* link)
{
    auto& effects = session.effects;
    session.work().held.end_hold(held_replies::catalog_check);
    std::optional<routing::effect_check> check;
    if (link) check = co_await check_effects(session, *link);
    if (check && effects.confirm_search_path()) note_namespace(session, *check);
    if (check) effects.confirm_temporary(check->has_temporary);
    auto& catalog = session.client.catalog();
    // Only reread the catalog: note_possible_ddl() would look like concurrent DDL to further
    // transactions, and so on without end.
    if (effects.catalog.take_concurrent_ddl())
        catalog.reread(check ? catalog.changes_in(*check) : routing::ddl_scope::database);
    const bool has_changed =
        effects.catalog.take_unknown_change() && report_changes(session.client, check);
    if (auto& tables = session.record.temporary; !check || !check->has_temporary) {
        tables.forget();
    } else if (has_changed || !tables.are_listed()) {
        tables.reset();
        tables.add(check->temporary_names, temporary_tables::kind::unknown);
    }
    if (has_changed) co_await session.writes.announce_ddl();
    session.writes.release_cache();
    send_ready(session);
}

}  // namespace pgtorii::core
