#include "core/session/analyze/pin_rules.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/settings/setting_kinds.hpp"
#include "routing/sql/builtin_names.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::core {

using routing::statement_effects;
using routing::statement_kind;
using routing::uncertainty;

namespace {

/// Returns true if the statement may remove the state that pins the session to its connection.
bool may_end_pin(const routing::statement_facts& facts)
{
    using routing::setting_change;
    const bool unlocks = std::ranges::any_of(
        facts.functions, [](std::string_view name) { return name.contains("advisory_unlock"); });
    return unlocks || facts.calls_set_config || routing::is_set_by_select(facts) ||
           facts.change == setting_change::reset || facts.change == setting_change::reset_all ||
           (facts.kind == statement_kind::ddl && facts.relations.empty()) ||
           facts.kind == statement_kind::listen || facts.kind == statement_kind::cursor ||
           facts.kind == statement_kind::discard || facts.kind == statement_kind::deallocate;
}

/// pin_unknown_functions = trust covers only functions, not statements with unknown effects.
bool is_trusted(const client& client, uncertainty cause)
{
    return cause <= uncertainty::unseen_function &&
           client.settings->pin_unknown_functions == config::unknown_function_policy::trust;
}

/// Returns the reason that SHOW POOL_PINS displays.
const char* pin_reason_for(uncertainty cause)
{
    switch (cause) {
    case uncertainty::no_facts:
    case uncertainty::unresolved_name: return "a function behind a table, perhaps";
    case uncertainty::event_trigger: return "a trigger, perhaps";
    case uncertainty::code_of_table: return "a function behind a table";
    case uncertainty::unseen_function:
    case uncertainty::function: return "a function of users";
    default: return "a statement that may have any effect";
    }
}

/// Pins the session for state that is known to persist. Temporary tables and similar objects pin it
/// only once they exist: see pin_for_completed().
void pin_for_state(session_state& session, const statement_effects& found)
{
    if (found.leaves(statement_effects::connections)) pin(session, "dblink_connect()");
    if (found.leaves(statement_effects::advisory_locks))
        pin(session, "advisory locks", pin_end::audit, pinning::advisory_locks);
    if (found.leaves(statement_effects::custom_settings))
        pin(session, "set_config() of a custom setting");
    if (found.leaves(statement_effects::settings)) pin(session, "set_config()", pin_end::audit);
    if (found.leaves(statement_effects::temporary_tables) &&
        found.leaves(statement_effects::anything))
        pin(session, "temporary tables", pin_end::audit);  // the more specific reason
    if (found.leaves(statement_effects::random_seed)) pin(session, "the seed of random()");
    if (found.leaves(statement_effects::library)) pin(session, "LOAD");
    if (found.leaves(statement_effects::process_state))
        pin(session, "a function whose effect stays with its session");
}

void pin_for_unknown_effects(session_state& session, uncertainty cause)
{
    const auto& work = session.work();
    const bool is_long = work.request.facts == session.worker().unreadable_facts;
    const bool uses_state_check =
        routing::is_unlikely(cause) ||
        (cause == uncertainty::unparsed && is_trusted(session.client, uncertainty::function));
    pin(session, is_long ? "a text longer than long_statement_size_max" : pin_reason_for(cause),
        uses_state_check ? pin_end::audit : unpin_condition_for_unknown_function(session.client));
}

/// Records that the connection may have settings that the session has not recorded.
void mark_unknown_state(const checkout& checkout, pending_effects& effects,
                        server_connection& server, uncertainty cause)
{
    server.residue.add_unknown_state(cause, server.node() != checkout.main_node());
    effects.note_unknown_state();
}

void note_unknown_state(session_state& session, server_connection& server, uncertainty cause)
{
    server.doubt_mark_statement();
    server.doubt_reset_statements();
    if (routing::is_unlikely(cause) && !needs_effect_analysis(session.client, session.checkout))
        return;
    server.residue.add(routing::is_unlikely(cause) ? residue::names_by_triggers
                                                   : residue::names_by_code);
    server.residue.add(residue::hidden_settings);
    server.may_have_odd_settings = true;
    if (is_trusted(session.client, cause)) return;
    session.work().progress.is_sole_pin_cause =
        !session.pinning.is_pinned() && !session.effects.search_path_may_differ() &&
        !has_unknown_state(session.checkout, session.effects);
    mark_unknown_state(session.checkout, session.effects, server, cause);
    if (!routing::is_unlikely(cause) || cause == uncertainty::no_facts)
        session.effects.note_private_plans();
    pin_for_unknown_effects(session, cause);
    if (!needs_effect_analysis(session.client, session.checkout)) return;
    session.effects.note_search_path_change();
    if (session.is_main(server)) session.effects.note_unknown_code_on_primary();
}

/// Records on the connection the custom settings that a statement may define, before it is sent.
/// The session adopts them only when the statement has run (apply_effects). Until then they count
/// as another session's, which at worst costs a new connection.
void note_custom_names(session_state& session, server_connection& server, const auto& facts)
{
    const bool is_refused =
        session.transaction.status() == 'E' && !session.work().progress.may_end_failed_state;
    if (is_refused || !server.custom_names.add(facts, session.client.identity())) return;
    if (server.custom_names == session.record.custom_names)
        server.custom_names = session.record.custom_names;
}

/// In session pooling, makes the next read check whether it must still go to the primary.
void recheck_read_pin(session_state& session, server_connection& server,
                      const routing::statement_facts& facts)
{
    auto& tracker = session.record.tracker;
    const bool may_change = facts.calls_set_config ||
                            (facts.creates_temp && !facts.drops_at_commit) ||
                            (tracker.is_pinned() && (facts.effects_unknown || may_end_pin(facts)));
    if (!may_change || !session.is_main(server)) return;
    tracker.doubt_pin();
    mark_unknown_state(session.checkout, session.effects, server, uncertainty::no_facts);
}

void note_temporary(session_state& session, const statement_effects& found)
{
    auto& tables = session.record.temporary;
    auto& effects = session.effects;
    if (effects.note_temporary_object() && !effects.catalog.has_unknown_change()) tables.reset();
    using kind = temporary_tables::kind;
    tables.add(found.temporary, found.creates_temporary_code ? kind::unknown : kind::plain);
    session.record.tracker.note_temporary_table();
}

/// Marks the temporary tables that DDL names as having unknown effects. DDL may add code to a
/// temporary table, rename it, or define a view on it.
void note_altered_tables(temporary_tables& tables, const routing::statement_facts& facts)
{
    using routing::utility_kind;
    if (facts.utility == utility_kind::runs_query || !facts.dropped.empty()) return;
    // A foreign key or a partition passes writes on, to a table that may get a trigger later.
    const bool may_alter =
        facts.changes_schema ||
        (facts.creates_temp && (facts.created.empty() || facts.relations.size() > 1));
    if (!may_alter) return;
    std::vector<std::string> names;
    for (const auto& each : facts.relations) {
        const auto name = routing::without_temp_schema(each);
        if (tables.kind_of(name) != temporary_tables::kind::none ||
            (facts.creates_temp && facts.created.empty()))
            names.emplace_back(name);
    }
    if (!names.empty() && !facts.created.empty())
        names.emplace_back(routing::without_temp_schema(facts.created));
    tables.add(names, temporary_tables::kind::unknown);
}

bool is_rollback(session_state& session)
{
    const auto& work = session.work();
    const auto& tracker = session.record.tracker;
    return tracker.request_is_single() && !work.request.is_pipeline &&
           !work.progress.has_failed() && work.request.items.empty() && work.request.facts &&
           work.request.facts->first().kind == statement_kind::rollback;
}

/// Returns true if the statement changes a setting that affects how literals are parsed.
bool may_change_literals(session_record& record, const routing::statement_facts& facts)
{
    using routing::setting_change;
    if (facts.change == setting_change::reset_all)
        return record.settings.text_settings_now() != nullptr;
    return (facts.change != setting_change::none && affects_parsing(facts.name)) ||
           std::ranges::any_of(facts.told_settings, affects_parsing) ||
           std::ranges::any_of(facts.assignments, affects_parsing, &routing::assignment::name);
}

}  // namespace

void pin(session_state& session, const char* reason, pin_end until, std::uint8_t state_kinds)
{
    session.work().progress.pins = true;
    session.pinning.suspect_state(reason, session.checkout.main_node(), until);
    if (session.checkout.shares_connections()) session.pinning.pin(reason, state_kinds);
}

pin_end unpin_condition_for_unknown_function(const client& client)
{
    const bool uses_state_check =
        client.mode == config::pool_mode::session ||
        client.settings->pin_unknown_functions == config::unknown_function_policy::audit;
    return uses_state_check ? pin_end::audit : pin_end::discard;
}

void pin_if_tracker_pinned(session_state& session)
{
    if (!session.pinning.is_pinned() && session.record.tracker.is_pinned())
        pin(session, "a statement that may have any effect",
            unpin_condition_for_unknown_function(session.client));
}

void show_read_pin(session_state& session)
{
    auto& client = session.client;
    const char* reason = session.record.tracker.pinned_by();
    if (!reason && !session.record.settings.is_certain())
        reason = "settings that cannot be replayed";
    const bool is_relevant = client.mode != config::pool_mode::session || client.balances_reads();
    session.pinning.list_unless_pinned(is_relevant ? reason : nullptr);
}

void note_effects(session_state& session, server_connection& server, const statement_effects& found)
{
    auto& effects = session.effects;
    auto& pinning = session.pinning;
    const bool is_main = session.is_main(server);
    const bool is_main_free = pinning.state_node() < 0;
    if (found.state != 0) {
        if (found.state != statement_effects::recorded_settings)
            server.residue.add(residue::pinning_state);
        if (found.leaves(statement_effects::connections))
            server.residue.add(residue::permanent_state);
        if (found.leaves(statement_effects::temporary_tables)) {
            note_temporary(session, found);
            server.catalog_counters.note_known_write(session.now());
        }
        if (found.computes_local_name) {
            server.custom_names.add_computed_locally();
            session.record.custom_names.add_computed_locally();
        }
        pin_for_state(session, found);
        if (found.leaves(statement_effects::settings | statement_effects::set_by_code) ||
            found.uncertainty >= uncertainty::unparsed)
            server.listed_settings.expect_change();
        if (found.leaves(statement_effects::settings | statement_effects::custom_settings)) {
            server.residue.add(residue::names_by_code);
            if (found.leaves(statement_effects::namespace_))
                effects.note_private_plans();  // a setting with an unknown name may affect plans
            mark_unknown_state(session.checkout, effects, server, uncertainty::function);
        }
        if (found.leaves(statement_effects::custom_settings))
            session.record.tracker.pin(routing::session_tracker::pin_cause::custom_setting);
        if (found.leaves(statement_effects::anything))
            note_unknown_state(session, server, found.uncertainty);
    }
    // The code may have been replaced since its analysis.
    if (found.has_replaceable_code) {
        server.residue.add(residue::hidden_settings);
        session.checkout.prefer_last_connections();
    }
    const bool pins_code =
        session.checkout.shares_connections() &&
        session.client.settings->pin_unknown_functions == config::unknown_function_policy::pin;
    if (found.runs_code && pins_code) pin(session, pin_reason_for(uncertainty::function));
    if (!is_main && is_main_free) pinning.withdraw_suspicion();
    server.judged_names.add(found.uncertainty == uncertainty::none ? found.used_names
                                                                   : routing::all_names);
    if (found.folds_settings) effects.note_private_plans();
    effects.catalog.add_ddl(found.ddl, found.changed_names);
    if (!is_main || !needs_effect_analysis(session.client, session.checkout)) return;
    // RESET undoes a login trigger's settings, but the connection for catalog lookups still has
    // them.
    if (found.leaves(statement_effects::namespace_) ||
        (server.residue.has(residue::login_trigger) &&
         found.leaves(statement_effects::recorded_settings)))
        effects.note_search_path_change();
    if (found.catalog == routing::catalog_effect::unknown ||
        (found.catalog == routing::catalog_effect::changes &&
         found.uncertainty != uncertainty::none))
        effects.catalog.note_unknown_change();
    const bool relies_on_catalog = found.writes == routing::extent::tables || found.runs_code;
    if (relies_on_catalog)
        effects.catalog.rely_on_names(found.used_names & ~routing::dependent_objects);
    if ((relies_on_catalog || found.changed_names != 0) && !effects.catalog.has_dependency())
        effects.catalog.rely_on_revision(
            session.client.catalog().min_revision_for(session.work().request.catalog_revision));
}

void note_defined_settings(session_state& session, server_connection& server,
                           const routing::statement_facts& facts)
{
    for_each_nested_statement(
        session.record, session.work(), facts, [&](const routing::statement_facts& each) {
            if (each.told_settings.empty())
                note_custom_names(session, server, each);
            else if (server.unconfirmed_names.add(each, session.client.identity()))
                session.effects.note_unconfirmed_names();
            if (may_change_literals(session.record, each)) session.effects.note_private_plans();
            if (each.names_settings) session.effects.catalog.note_setting_names();

            if (session.pinning.is_pinned() && may_end_pin(each)) session.pinning.request_check();
            if (!session.checkout.shares_connections()) recheck_read_pin(session, server, each);
        });
}

void note_temporary_ddl(session_record& record, const routing::query_facts& text)
{
    for (const auto& each : text.statements) note_altered_tables(record.temporary, each);
}

void note_bound_settings(session_state& session, server_connection& server,
                         const prepared_statement& executed)
{
    // These setting names come from Bind parameters. note_defined_settings() has already arranged
    // to ask the server which of them were defined.
    for (const auto& name : executed.bound_names)
        server.unconfirmed_names.add(name, session.client.identity());
    const std::span<const routing::assignment> assignments = executed.bound_assignments;
    note_custom_names(session, server, assignments);
    if (std::ranges::any_of(assignments, affects_parsing, &routing::assignment::name))
        session.effects.note_private_plans();
}

bool review_transaction_effects(session_state& session, server_connection& server, char status)
{
    auto& effects = session.effects;
    auto& progress = session.work().progress;
    auto& catalog = session.client.catalog();
    // The statement may have run newer code than the catalog cache described.
    const auto [relied_on, used] = effects.catalog.take_dependency();
    // A deferred trigger runs after the transaction's own DDL.
    const bool precedes_own_ddl = routing::overlap(used, effects.catalog.changed_names());
    if (effects.catalog.has_ddl() && is_rollback(session)) {
        withdraw_ddl(session);
        if (effects.catalog.take_unknown_change()) session.record.temporary.forget();
        ++catalog.generation;  // outdates the statements prepared in the transaction
    }
    const bool has_ddl = effects.catalog.has_ddl();
    if (effects.catalog.take_setting_names()) catalog.settings.expire({});
    if (auto* const cache = session.cluster().cache;
        cache && used != 0 &&
        !table_version::is_quiet(cache->tables.of(session.client.database(), {})->now()))
        catalog.note_concurrent_write(used);
    // The tables of the DDL may have got a parent or a child since their lookup.
    if (has_ddl && (effects.catalog.changed_names() & routing::dependent_objects) != 0 &&
        catalog.has_changed_since(relied_on,
                                  effects.catalog.changed_names() & ~routing::dependent_objects))
        effects.catalog.add_ddl(effects.catalog.scope(), routing::tree_members);
    const bool has_concurrent_ddl =
        used != 0 && (precedes_own_ddl || catalog.has_changed_since(relied_on, used) ||
                      !server.plan_age.is_current(catalog.name_hidden_at(), false));
    if (has_concurrent_ddl) {
        session.cluster().invalidate_results(session.client.database());
        effects.catalog.note_concurrent_ddl();
    }
    if (has_concurrent_ddl ||
        (effects.commit_may_run_code() && !server.residue.has(residue::unknown_state)))
        note_unknown_state(session, server, uncertainty::no_facts);
    session.pinning.note_answer();
    if (status == 'I') effects.end_transaction();
    // After known DDL, a query for catalog changes would always find some, so assume the worst.
    if (has_ddl && status == 'I' && effects.catalog.take_unknown_change()) {
        effects.catalog.add_ddl(routing::ddl_scope::cluster, routing::all_names);
        session.record.temporary.forget();
    }
    if (!effects.facts_may_be_stale()) return false;
    const bool can_check = status == 'I' && server.ledger.is_idle() && !progress.is_open_ended() &&
                           !session.client.is_over() && !session.work().internal.is_reading() &&
                           !has_queued(session.work());
    if (can_check)
        session.work().held.hold_for(held_replies::catalog_check);
    else if (effects.catalog.has_unknown_change())
        session.cluster().note_possible_ddl(catalog);
    return can_check;
}

void withdraw_ddl(session_state& session)
{
    auto& effects = session.effects;
    effects.catalog.forget_ddl();
    if (session.work().progress.is_sole_pin_cause) (void)effects.catalog.take_unknown_change();
}

void withdraw_effects(session_state& session, server_connection& server)
{
    auto& effects = session.effects;
    // In a transaction block, the earlier statements still count.
    const bool is_alone = session.transaction.status() == 'I';
    if (is_alone) {
        withdraw_ddl(session);
        (void)effects.catalog.take_dependency();
    }
    if (!session.work().progress.is_sole_pin_cause ||
        (session.pinning.state_kinds() & pinning::long_statement) != 0)
        return;
    server.residue.remove(residue::unknown_state);
    effects.confirm_state();
    if (is_alone) effects.end_transaction();
    if (session.checkout.shares_connections())
        session.pinning.unpin();
    else
        session.pinning.withdraw_suspicion();
}

void publish_ddl(session_state& session, bool has_ended, char status)
{
    auto& effects = session.effects;
    session.checkout.prefer_last_connections();
    auto& catalog = session.client.catalog();
    // Statements that the transaction prepares from now on may have another result type.
    if (!has_ended) {
        if (session.record.tracker.request_changes_schema()) ++catalog.generation;
        return;
    }
    effects.ddl_series.note_ddl();
    session.cluster().require_replay();
    catalog.changed(effects.catalog.scope(), effects.catalog.changed_names());
    if (catalog.take_concurrent_writes(effects.catalog.changed_names()))
        session.cluster().invalidate_results(session.client.database());
    if (effects.catalog.scope() == routing::ddl_scope::cluster)
        session.cluster().generations.reread_roles();
    if (effects.catalog.scope() >= routing::ddl_scope::database)
        session.cluster().links.doubt_defaults();
    if (effects.catalog.take_new_defaults()) session.cluster().links.forget_welcomes();
    // After AND CHAIN, the request's DDL may be in the new transaction.
    if (status == 'I' || session.record.tracker.request_is_single()) effects.catalog.forget_ddl();
}

bool has_unknown_state(const checkout& checkout, const pending_effects& effects)
{
    return effects.may_have_unknown_state() &&
           std::ranges::any_of(checkout.connections, [](const auto& server) {
               return server->residue.has(residue::unknown_state);
           });
}

bool may_check_primary(const session_state& session)
{
    const auto& transaction = session.transaction;
    return (!session.checkout.shares_connections() || transaction.status() == 'T' ||
            session.has_deferred_check()) &&
           transaction.status() != 'E' && !transaction.is_in_request() &&
           !session.record.settings.has_uncommitted();
}

std::vector<std::string> foreign_statements(const session_record& record, const checkout& checkout,
                                            const session_work& work,
                                            const server_connection& server,
                                            const routing::query_facts& facts)
{
    std::vector<std::string> found;
    if (server.statements.empty() || (!facts.names_statements && !facts.runs_hidden_code)) {
        return found;
    }
    const auto is_foreign = [&](const std::string& name, const placed_statement& entry) {
        if (name.empty() || entry.is_closed) return false;  // SQL cannot name the unnamed statement
        if (!checkout.shares_connections() && name != mark_statement_name &&
            entry.id != catalog_statement)
            return false;
        const auto known = record.prepared.find(name);
        if (known && known->id == entry.id) return false;
        const auto& made = work.names.made(name);
        return !made || made->id != entry.id;
    };
    const auto add_if_foreign = [&](const std::string& name) {
        const auto entry = server.statements.find(name);
        if (entry != server.statements.end() && is_foreign(name, entry->second))
            found.push_back(name);
    };
    bool refers_to_all = false;
    bool may_refer_to_any = false;
    const auto visit = [&](const routing::statement_facts& each) {
        const bool is_deallocate = each.kind == statement_kind::deallocate;
        refers_to_all |= each.effects_unknown || each.lists_statements || each.runs_texts ||
                         (is_deallocate && (each.name.empty() || each.name == "all"));
        may_refer_to_any |= each.calls_unknown_function || each.kind == statement_kind::unparsed;
        if (names_prepared_statement(each.kind)) add_if_foreign(each.name);
        for (const auto& name : each.executed) add_if_foreign(name);
    };
    for (const auto& each : facts.statements) for_each_nested_statement(record, work, each, visit);
    if (!refers_to_all && !may_refer_to_any) return found;
    found.clear();
    for (const auto& [name, entry] : server.statements) {
        // No application refers to the names that pgtorii generates for shared statements.
        const bool is_referenced = refers_to_all || !name.starts_with(shared_name_prefix);
        if (is_referenced && is_foreign(name, entry)) found.push_back(name);
    }
    return found;
}

void pin_for_unparsed_text(session_state& session, server_connection& server,
                           const routing::statement_facts& facts)
{
    if (facts.kind != statement_kind::unparsed || !facts.keeps_custom_setting) return;
    auto found = statement_effects::harmless();
    found.state = statement_effects::custom_settings;
    note_effects(session, server, found);
}

void pin_for_completed(session_state& session, const server_connection& server,
                       const routing::statement_facts& facts, bool has_taken_effect)
{
    struct cause {
        bool applies;
        const char* why;
        std::uint8_t state_kinds;
    };
    const bool listens = facts.kind == statement_kind::listen;
    const std::array causes{
        cause{has_taken_effect && listens, "LISTEN", pinning::listening},
        cause{has_taken_effect && !listens, "LOAD", pinning::anything},
        cause{facts.creates_temp && !facts.drops_at_commit, "temporary tables",
              pinning::temporary_tables},
        cause{facts.calls_set_config, "set_config()", pinning::anything},
        cause{facts.takes_advisory_lock, "advisory locks", pinning::advisory_locks},
        cause{facts.holds_cursor, "a cursor WITH HOLD", pinning::held_cursors},
        cause{facts.effects_unknown, "a statement that may have any effect", pinning::anything}};
    const bool is_permanent = facts.kind == statement_kind::load;
    const auto until = is_permanent ? pin_end::discard
                       : facts.effects_unknown
                           ? unpin_condition_for_unknown_function(session.client)
                           : pin_end::audit;
    bool is_first = true;
    for (const auto& each : causes) {
        if (!each.applies) continue;
        if (std::exchange(is_first, false)) session.pinning.note_state(each.why, server.node());
        pin(session, each.why, until, each.state_kinds);
    }
}

}  // namespace pgtorii::core
