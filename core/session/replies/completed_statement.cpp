#include "core/session/replies/completed_statement.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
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
    for (const auto& link : session.checkout.links) {
        if (link->residue.has(residue::read_transaction) && link->ledger.is_idle())
            send_internal_query(session.home(), *link, "CLOSE ALL");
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

}  // namespace

void note_published(const client& client, const session_record& record)
{
    const bool is_wanted = client.rules()->parameters().disable_load_balance_on_write ==
                           config::write_effect::dml_adaptive_global;
    if (is_wanted)
        client.cluster().tables.note(client.database(), record.tracker.published(),
                                     client.home.loop.now());
}

void apply_assignments(session_state& session, std::span<const routing::assignment> assignments)
{
    auto& record = session.record;
    record.custom_names.add(assignments, session.client.identity());
    for (const auto& each : assignments) {
        note_setting(session, each.change, each.name);
        record.settings.assigned(each);
    }
}

void apply_effects(session_state& session, server_link& link, const routing::statement_facts& facts,
                   std::string_view text, std::string_view tag)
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
            record.settings.committed();
            work.progress.settings_changed = true;
        }
        work.progress.has_ended_transaction = true;
        work.portals.forget_elsewhere(link.node());
        break;
    case statement_kind::rollback:
        if (const auto lost = session.transaction.take_end())
            (void)take_loss_error(session.client, *lost);
        record.settings.rolled_back();
        work.progress.has_ended_transaction = true;
        work.portals.forget_elsewhere(link.node());
        break;
    // The rollback may have closed portals on this server, so treat them as unknown. A standby
    // closes its own when it replays the command.
    case statement_kind::rollback_to_savepoint: work.portals.forget(link.node()); break;
    case statement_kind::cursor: note_cursor(session, facts.name, tag); break;
    case statement_kind::listen: makes_state = tag == "LISTEN"; break;  // UNLISTEN leaves nothing
    case statement_kind::load: makes_state = true; break;
    case statement_kind::prepare:
        // A Bind and Execute of the prepared statement have the same analysis, but another command
        // tag.
        if (tag == "PREPARE") note_prepared(session.client, record, link, facts.name, text);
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
        forget_statements(record, session.checkout, work, link, facts.name);
        break;
    case statement_kind::discard:
        if (facts.name != "plans") break;
        link.note_plans_discarded();
        record.prepared.note_plans_discarded();
        break;
    default: break;
    }
    if (facts.change == routing::setting_change::discard_all) {
        forget_statements(record, session.checkout, work, link, {});
        session.checkout.sequences.forget(session.checkout.links);
        session.pinning.doubt_state();
        // A later statement of the same request may have pinned the session again.
        if (!work.progress.pins) session.pinning.unpin();
        if (record.tracker.unit_is_single()) {
            link.residue.remove(residue::unknown_state);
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
    pin_for_completed(session, link, facts, makes_state);
    pin_for_unparsed_text(session, link, facts);
    if (facts.change != routing::setting_change::none)
        note_setting(session, facts.change, facts.name);
    record.settings.completed(facts, text, true);
    if (routing::is_savepoint_command(facts) && record.tracker.is_shareable() &&
        !record.settings.keep_savepoint_command(text))
        record.tracker.keep_transaction();
    // A custom setting stays defined when it is rolled back, but a standby no longer replays it.
    if (const auto* const standby = joined_connection(session.checkout);
        standby && facts.kind == statement_kind::rollback_to_savepoint &&
        !standby->custom_names.statement_for(record.custom_names).empty())
        record.tracker.keep_transaction();
    // A standby that has joined before the first query has the former isolation level.
    if (facts.begin_isolation != routing::isolation::unspecified &&
        !session.transaction.has_read_elsewhere())
        leave_standby(session);
}

}  // namespace pgtorii::core
