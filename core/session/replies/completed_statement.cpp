#include "core/session/replies/reply_effects.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/loss.hpp"
#include "core/settings/setting_kinds.hpp"

#include <array>
#include <utility>

namespace pgtorii::core {

using routing::statement_kind;

namespace {

/// Handles a completed FETCH, MOVE or CLOSE. An empty name means all cursors.
void note_cursor(session_state& session, std::string_view name, std::string_view tag)
{
    if (!tag.starts_with("CLOSE")) return;
    session.work().portals.close_cursor(significant_part(name));
    if (!name.empty()) return;
    // Close the portals on standbys too, so that their names can be reused.
    for (const auto& server : session.checkout.connections) {
        if (server->residue.has(residue::read_transaction) && server->ledger.is_idle())
            send_internal_query(session.worker(), *server, "CLOSE ALL");
    }
}

/// Records a SET or RESET. Each server reports the resulting application_name itself.
void note_setting(session_state& session, routing::setting_change change, std::string_view name)
{
    using routing::setting_change;
    if (change == setting_change::set && is_identity_setting(name))
        session.effects.note_unconfirmed_names();  // to look up the role's OID later
    auto& work = session.work();
    auto& progress = work.progress;
    progress.settings_changed = true;
    work.reads.note_setting(name);
    const bool is_name = name == "application_name";
    if (change == setting_change::set || change == setting_change::set_local) {
        progress.resets_application_name = progress.resets_application_name && !is_name;
    } else {
        progress.resets_application_name =
            progress.resets_application_name || is_name || change != setting_change::reset;
    }
}

/// Handles a COMMIT, after which the same request may change the parameters again.
void commit_settings(client& client, session_settings& settings)
{
    client.commit_parameters([&settings](std::string_view name) {
        const auto change = settings.uncommitted_change_of(name);
        return change != routing::setting_change::none &&
               change != routing::setting_change::set_local;
    });
    settings.committed();
}

/// Publishes the tables of committed writes to other sessions, for dml_adaptive_global.
void note_published(const client& client, const session_record& record)
{
    const bool is_wanted = client.rules()->parameters().disable_load_balance_on_write ==
                           config::write_effect::dml_adaptive_global;
    if (is_wanted)
        client.cluster().tables.note(client.database(), record.tracker.published(),
                                     client.worker.loop.now());
}

/// Describes what a request has done to the transaction.
struct transaction_outcome {
    char status;     ///< After the request.
    bool has_ended;  ///< Another transaction may have begun since, as with AND CHAIN.
    bool is_main;
};

void end_for_portals_and_settings(session_settings& settings, session_work& work)
{
    work.portals.close_all();
    if (work.progress.has_failed())
        settings.rolled_back();
    else
        settings.committed();
}

/// Returns true if a catalog check must follow.
bool end_for_catalog(session_state& session, server_connection& server, transaction_outcome outcome)
{
    auto& effects = session.effects;
    const bool needs_check = outcome.has_ended && outcome.is_main && effects.need_review() &&
                             review_transaction_effects(session, server, outcome.status);
    if (effects.catalog.has_ddl()) [[unlikely]]
        publish_ddl(session, outcome.has_ended, outcome.status);
    else if (outcome.has_ended)
        effects.ddl_series.note_other_transaction();
    return needs_check;
}

void end_for_causal_reads(session_state& session, transaction_outcome outcome)
{
    session.writes.publish();
    if (!outcome.has_ended) return;
    // After AND CHAIN, the request's other statements may be in the new transaction.
    if (outcome.status == 'I' || session.record.tracker.request_is_single())
        session.writes.forget();
}

void end_on_standbys(worker_context& worker, const checkout& checkout,
                     const server_connection& ended)
{
    for (const auto& each : checkout.connections) {
        if (each->residue.has(residue::read_transaction) && each.get() != &ended)
            roll_back_on_standby(worker, *each);
    }
}

}  // namespace

void apply_assignments(session_state& session, std::span<const routing::assignment> assignments,
                       const settings_by_name_ptr& read_under)
{
    auto& record = session.record;
    record.custom_names.add(assignments, session.client.identity());
    for (const auto& each : assignments) {
        note_setting(session, each.change, each.name);
        record.settings.assigned(each, read_under);
    }
}

void apply_effects(session_state& session, server_connection& server,
                   const routing::statement_facts& facts, std::string_view text,
                   const settings_by_name_ptr& read_under, std::string_view tag)
{
    auto& work = session.work();
    auto& record = session.record;
    bool makes_state = false;  // state that exists only on this server
    switch (facts.kind) {
    case statement_kind::commit:
    case statement_kind::prepare_transaction:
        if (tag == "ROLLBACK") {
            // Drivers ignore the tag of COMMIT, so a lost transaction needs an error.
            if (const auto lost = session.transaction.take_end())
                report_rollback(session.client, work, *lost);
            record.settings.rolled_back();
        } else {
            commit_settings(session.client, record.settings);
            work.progress.settings_changed = true;
        }
        work.progress.has_ended_transaction = true;
        work.portals.forget_elsewhere(server.node());
        break;
    case statement_kind::rollback:
        if (const auto lost = session.transaction.take_end())
            (void)take_loss_error(session.client, *lost);
        record.settings.rolled_back();
        work.progress.has_ended_transaction = true;
        work.portals.forget_elsewhere(server.node());
        break;
    // The rollback may have closed portals on this server, so treat them as unknown. A standby
    // closes its own when it replays the command.
    case statement_kind::rollback_to_savepoint: work.portals.forget(server.node()); break;
    case statement_kind::cursor: note_cursor(session, facts.name, tag); break;
    case statement_kind::listen: makes_state = tag == "LISTEN"; break;  // UNLISTEN leaves nothing
    case statement_kind::load: makes_state = true; break;
    case statement_kind::prepare:
        // A Bind and Execute of the prepared statement have the same analysis, but another command
        // tag.
        if (tag == "PREPARE")
            note_prepared(session.client, record, server, facts.name, text, read_under);
        break;
    case statement_kind::execute:
        if (const auto run = record.prepared.find(facts.name); run && run->is_sql)
            record.prepared.note_reading(as_parsed_now(session.client, record, run));
        break;
    case statement_kind::ddl:
        if (tag == "ALTER ROLE" || tag == "ALTER DATABASE")
            session.effects.catalog.note_new_defaults();
        break;
    case statement_kind::deallocate:
        forget_statements(record, session.checkout, work, server, facts.name);
        break;
    case statement_kind::discard:
        if (facts.name != "plans") break;
        server.note_plans_discarded();
        record.prepared.note_plans_discarded();
        break;
    default: break;
    }
    if (facts.change == routing::setting_change::discard_all) {
        forget_statements(record, session.checkout, work, server, {});
        session.checkout.sequences.forget(session.checkout.connections);
        session.pinning.doubt_state();
        if (session.checkout.shares_connections() && server.residue.has(residue::names_by_code) &&
            !work.progress.pins)
            session.effects.note_unchecked_code();
        // A later statement of the same request may have pinned the session again.
        if (!work.progress.pins) session.pinning.unpin();
        if (record.tracker.request_is_single()) {
            server.residue.remove(residue::unknown_state);
            session.effects.note_discard_all();
        }
    }
    // The DO block may have changed a role, and no catalog check will follow to detect that.
    if (tag == "DO" && !session.client.catalog().is_relied_on())
        session.effects.catalog.add_ddl(routing::ddl_scope::cluster, 0);
    const bool may_define_settings = facts.change != routing::setting_change::none ||
                                     facts.calls_set_config || facts.effects_unknown ||
                                     facts.kind == statement_kind::execute;
    if (may_define_settings) {
        for_each_nested_statement(record, work, facts, [&](const auto& each) {
            if (each.told_settings.empty())  // otherwise the server is asked later
                record.custom_names.add(each, session.client.identity());
        });
    }
    record.tracker.completed(facts, tag);
    work.reads.completed(facts);
    pin_for_completed(session, server, facts, makes_state);
    pin_for_unparsed_text(session, server, facts);
    if (facts.change != routing::setting_change::none)
        note_setting(session, facts.change, facts.name);
    record.completed(facts, text, read_under);
    if (routing::is_savepoint_command(facts) && record.tracker.is_shareable() &&
        !record.settings.keep_savepoint_command(text))
        record.tracker.keep_transaction();
    // A custom setting stays defined when it is rolled back, but a standby no longer replays it.
    if (const auto* const standby = joined_connection(session.checkout);
        standby && facts.kind == statement_kind::rollback_to_savepoint &&
        !standby->custom_names.statement_for(record.custom_names).empty())
        record.tracker.keep_transaction();
    // On a standby, the new default is always READ COMMITTED; see route_setup().
    if (facts.changes_default_isolation && server.isolation != connection_isolation::read_committed)
        server.isolation = connection_isolation::unknown;
    // A standby that has joined before the first query has the former isolation level.
    if (facts.begin_isolation != routing::isolation::unspecified &&
        !session.transaction.has_read_elsewhere())
        leave_standby(session);
}

bool apply_transaction_status(session_state& session, server_connection& server, char status,
                              bool is_main)
{
    auto& work = session.work();
    auto& client = session.client;
    auto& record = session.record;
    const transaction_outcome outcome{.status = status,
                                      .has_ended =
                                          status == 'I' || work.progress.has_ended_transaction,
                                      .is_main = is_main};
    // Publish the writes for causal reads first, because end_for_catalog() may widen them.
    if (outcome.has_ended || record.tracker.request_may_commit())
        end_for_causal_reads(session, outcome);
    // In a pipeline, CALL or CREATE INDEX CONCURRENTLY may have committed before a BEGIN.
    if (!outcome.has_ended && record.tracker.request_may_commit() &&
        session.effects.catalog.may_have_changed()) [[unlikely]]
        session.cluster().note_possible_ddl(client.catalog());
    if (outcome.has_ended) {
        work.standby.clear();
        // With more statements, the DDL may belong to the next transaction, or to an earlier one.
        if (record.tracker.request_is_single())
            work.altering.finish(record.tracker.request_may_commit() &&
                                 !work.progress.has_failed() && record.tracker.status() != 'E');
    }
    const bool was_in_block = record.tracker.status() != 'I';
    record.tracker.ready(status);
    if (!was_in_block) session.transaction.begin_on(server.node());
    // PostgreSQL 18 reports status T for a Query inside a pipeline. A Sync after that leaves its
    // process in a state in which the next statement fails.
    if (work.progress.has_embedded_query && !was_in_block && status == 'T')
        server.residue.add(residue::permanent_state);

    const auto version_before = record.settings.version();
    if (status == 'I') end_for_portals_and_settings(record.settings, work);
    // A server reports only the final values of a request that ends one transaction and sets
    // parameters in the next.
    if (outcome.has_ended) {
        client.commit_parameters([&record](std::string_view name) {
            return record.settings.uncommitted_change_of(name) == routing::setting_change::none;
        });
    }
    const bool needs_check = end_for_catalog(session, server, outcome);
    if (outcome.has_ended && !needs_check) session.writes.release_cache();

    // RESET has not changed application_name on the server, so no ParameterStatus has arrived.
    if (std::exchange(work.progress.resets_application_name, false) && client.pool->shares_names)
        client.set_application_name(client.startup_application_name());
    if (!record.tracker.published().is_empty()) note_published(client, record);
    // No server has run the end of a deferred transaction.
    const bool has_run_change = work.progress.settings_changed && work.progress.node() >= 0;
    if ((has_run_change || (is_main && server.settings_version == version_before)) &&
        server.settings_version != record.settings.version()) {
        server.settings_version = record.settings.version();
        server.settings = record.settings.link_settings();
    }
    work.progress.settings_changed = false;
    if (was_in_block && outcome.has_ended) {
        session.transaction.end_block();
        end_on_standbys(session.worker(), session.checkout, server);
    }
    if (record.tracker.is_pinned() || !record.settings.is_certain() || session.pinning.is_listed())
        [[unlikely]]
        show_read_pin(session);
    if (is_main && !record.settings.is_certain_after_rollback()) [[unlikely]]
        session.pinning.note_state("settings that cannot be replayed", server.node());
    if (work.progress.has_signaled() && session.transaction.is_in_request() &&
        !work.progress.is_open_ended()) {
        work.held.hold_for(held_replies::signals);
        return false;
    }
    return !needs_check;
}

}  // namespace pgtorii::core
