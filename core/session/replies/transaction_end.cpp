#include "core/session/replies/transaction_end.hpp"

#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/completed_statement.hpp"

#include <utility>

namespace pgtorii::core {

namespace {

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
bool end_for_catalog(session_state& session, server_link& link, transaction_outcome outcome)
{
    auto& effects = session.effects;
    const bool needs_check = outcome.has_ended && outcome.is_main && effects.need_review() &&
                             review_transaction_effects(session, link, outcome.status);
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
    if (outcome.status == 'I' || session.record.tracker.unit_is_single()) session.writes.forget();
}

void end_on_standbys(session_home& home, const checkout& checkout, const server_link& ended)
{
    for (const auto& each : checkout.links) {
        if (each->residue.has(residue::read_transaction) && each.get() != &ended)
            roll_back_on_standby(home, *each);
    }
}

}  // namespace

bool apply_transaction_status(session_state& session, server_link& link, char status, bool is_main)
{
    auto& work = session.work();
    auto& client = session.client;
    auto& record = session.record;
    const transaction_outcome outcome{.status = status,
                                      .has_ended =
                                          status == 'I' || work.progress.has_ended_transaction,
                                      .is_main = is_main};
    // Publish the writes for causal reads first, because end_for_catalog() may widen them.
    if (outcome.has_ended || record.tracker.unit_may_commit())
        end_for_causal_reads(session, outcome);
    // In a pipeline, CALL or CREATE INDEX CONCURRENTLY may have committed before a BEGIN.
    if (!outcome.has_ended && record.tracker.unit_may_commit() &&
        session.effects.catalog.may_have_changed()) [[unlikely]]
        session.cluster().note_possible_ddl(client.catalog());
    if (outcome.has_ended) {
        work.standby.clear();
        // With more statements, the DDL may belong to the next transaction, or to an earlier one.
        if (record.tracker.unit_is_single())
            work.altering.finish(record.tracker.unit_may_commit() && !work.progress.has_failed() &&
                                 record.tracker.status() != 'E');
    }
    const bool was_in_block = record.tracker.status() != 'I';
    record.tracker.ready(status);
    if (!was_in_block) session.transaction.begin_on(link.node());
    // PostgreSQL 18 reports status T for a Query inside a pipeline. A Sync after that leaves its
    // process in a state in which the next statement fails.
    if (work.progress.has_embedded_query && !was_in_block && status == 'T')
        link.residue.add(residue::permanent_state);

    const auto version_before = record.settings.version();
    if (status == 'I') end_for_portals_and_settings(record.settings, work);
    const bool needs_check = end_for_catalog(session, link, outcome);
    if (outcome.has_ended && !needs_check) session.writes.release_cache();

    // RESET has not changed application_name on the server, so no ParameterStatus has arrived.
    if (std::exchange(work.progress.resets_application_name, false) && client.pool->shares_names)
        client.set_application_name(client.startup_application_name());
    if (!record.tracker.published().is_empty()) note_published(client, record);
    // No server has run the end of a deferred transaction.
    const bool has_run_change = work.progress.settings_changed && work.progress.node() >= 0;
    if ((has_run_change || (is_main && link.settings_version == version_before)) &&
        link.settings_version != record.settings.version()) {
        link.settings_version = record.settings.version();
        link.settings = record.settings.link_settings();
    }
    work.progress.settings_changed = false;
    if (was_in_block && outcome.has_ended) {
        session.transaction.end_block();
        end_on_standbys(session.home(), session.checkout, link);
    }
    if (record.tracker.is_pinned() || !record.settings.is_certain() || session.pinning.is_listed())
        [[unlikely]]
        show_read_pin(session);
    if (is_main && !record.settings.is_certain_after_rollback()) [[unlikely]]
        session.pinning.note_state("settings that cannot be replayed", link.node());
    if (work.progress.has_signaled() && session.transaction.is_in_request() &&
        !work.progress.is_open_ended()) {
        work.held.hold_for(held_replies::signals);
        return false;
    }
    return !needs_check;
}

}  // namespace pgtorii::core
