#include "core/session/checkout/statement_replay.hpp"

#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/lexical_replay.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/settings/setting_kinds.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <utility>

namespace pgtorii::core {

using routing::statement_kind;

namespace {

/// Returns true if a replay must evaluate the statement's literals under its original settings.
bool keeps_literals(const session_record& record, const prepared_statement& statement)
{
    if (statement.facts && !statement.facts->is_multi()) {
        const auto& facts = statement.facts->first();
        if (may_need_own_request(facts) || depends_on_transaction_state(facts.kind)) return false;
    }
    // After a change of search_path, PostgreSQL would evaluate them again under the current
    // settings.
    return statement.search_path == record.settings.search_path_now();
}

/// Returns a placeholder that occupies a statement's name, so that the server can reject a
/// duplicate or deallocate it. The placeholder never runs. The real statement may no longer be
/// valid, and ROLLBACK can be prepared even in a failed transaction.
prepared_statement placeholder_for(session_record& record, const prepared_statement& named)
{
    prepared_statement placeholder = named;
    placeholder.text = "ROLLBACK";
    placeholder.declared_types.clear();
    placeholder.inferred = {};
    placeholder.id = unknown_statement;
    placeholder.content = 0;
    placeholder.is_sql = false;
    placeholder.text_settings = record.settings.text_settings_now();
    placeholder.search_path = record.settings.search_path_now();
    placeholder.shared_name.clear();
    return placeholder;
}

/// Prepares the missing statements that a message names in SQL. They are sent just before the
/// message in the same request, so no wait is needed. The client receives any error.
void replay_named(session_state& session, server_connection& server, const request_message& item)
{
    auto& record = session.record;
    if (!names_statements(item)) return;
    const bool are_listed = item.facts() && item.facts()->first().lists_statements;
    const auto needed = item.statement->is_sql ? std::vector{item.statement} : item.extra().named;
    const bool replays_all = must_replay_all(record, server, needed, are_listed);
    const bool runs_them = item.statement->is_sql || !needs_only_name(*item.facts());
    for (const auto& each : needed) {
        const bool is_renewed = replays_all && !may_await_settings(session.work(), each);
        if (!is_renewed && !lacks_statement(record, server, *each, each->name)) continue;
        replay_in_request(session, server, runs_them ? *each : placeholder_for(record, *each));
    }
}

bool needs_statement(session_record& record, server_connection& server, const request_message& item)
{
    const auto* const wanted = required_statement(item);
    if (!wanted || wanted->is_cut) return false;
    if (wanted->is_sql && item.type != 'P') return false;  // replay_named() has prepared it
    return lacks_statement(record, server, *wanted, required_statement_name(item));
}

/// Returns a name that the message uses and that is free in the session, but still has an old
/// statement on `server`. That statement must be closed first. Returns null if there is none.
const std::string* stale_name(const server_connection& server, const request_message& item)
{
    if (server.statements.empty() || item.is_broken) return nullptr;
    const std::string* name = nullptr;
    if (item.type == 'P') {
        const bool may_be_there = item.name_bytes > 0 && item.statement && !item.extra().conflict;
        if (may_be_there) name = &item.statement->link_name();
    } else if (item.type == 'B' || (item.type == 'D' && !item.names_portal)) {
        if (!item.statement) name = &item.extra().unknown_name;
    }
    return name && server.statements.contains(*name) ? name : nullptr;
}

/// Prepares a missing statement just before the message that needs it. The replies are discarded,
/// but the client receives an error (such as a dropped table) as if its own Parse had failed.
void replay_statement(session_state& session, server_connection& server,
                      const prepared_statement& statement)
{
    internal_messages out{session.worker(), server};
    const auto& name = statement.link_name();
    const bool begins_transaction = session.transaction.status() == 'I' &&
                                    !server.ledger.awaits_sync() && !session.work().pipeline;
    if (!name.empty() && server.statements.contains(name)) out.close_statement(name);
    const auto switching = settings_switch_for(session, server, statement);
    out.to(consumer::replay).run_each(switching.apply);
    out.parse(name, statement.text, statement.parameter_types(),
              session.work().pending.add(protocol::expected_kind::parse,
                                         std::make_shared<prepared_statement>(statement)));
    out.run_each(switching.restore);
    if (auto& ids = session.work().unpreparable_statements;
        std::ranges::count(ids, statement.id) > 0) {
        ids.clear();
        out.run("DO $$BEGIN RAISE 'cached plan must not change result type'"
                " USING ERRCODE = '0A000'; END$$");
    }
    // A procedure can commit, and VACUUM can run, only as the first statement of its transaction.
    if (begins_transaction && !switching.apply.empty() && statement.facts &&
        (statement.facts->first().kind == statement_kind::call ||
         may_need_own_request(statement.facts->first())))
        out.run("BEGIN").run("COMMIT");
    out.send();
    server.statements[name] = placed_by_replay(session, server, statement);
}

/// Makes the statement or portal that the message names on `server` match the session's.
void synchronize_object(session_state& session, server_connection& server,
                        const request_message& item)
{
    auto& worker = session.worker();
    if (item.is_lost_portal) {
        // A Query on another server has closed the client's unnamed portal. Source: PostgreSQL,
        // protocol-flow, Extended Query.
        internal_messages{worker, server}.close_portal({}).send();
    } else if (const auto* const name = stale_name(server, item)) {
        internal_messages{worker, server}.drop_statement(*name).send();
    } else if (item.extra().conflict) {
        replay_statement(session, server, placeholder_for(session.record, *item.extra().conflict));
    } else {
        replay_statement(session, server, *item.statement);
    }
}

/// Updates `transaction_state` for a Bind or an Execute that is about to be sent.
void follow_transaction(session_state& session, const server_connection& server,
                        const request_message& item)
{
    using enum request_progress::after_execute;
    auto& state = session.work().progress.transaction_state;
    if (item.type == 'B') {
        // Its portal belongs to the next transaction.
        if (state == has_ended) state = has_ended_before_bind;
        return;
    }
    const auto* const facts = item.facts() ? &item.facts()->first() : nullptr;
    if (facts && facts->kind == statement_kind::empty) return;
    if (facts && ends_transaction(*facts) && !facts->chain) {
        state = session.is_main(server) ? has_ended : may_have_ended;
        return;
    }
    // Statements such as VACUUM commit at once, but are refused unless they come first.
    const bool may_be_first =
        state == none ? session.transaction.status() == 'I' : state != continues;
    const bool may_commit = !facts || may_need_own_request(*facts) ||
                            (facts->kind == statement_kind::unparsed && facts->effects_unknown);
    state = may_be_first && may_commit ? may_have_ended : continues;
}

/// Returns true if a Sync may be the first message to act on an implicit block that a Query has
/// left open. The server would then report that it is idle without committing, unless a Parse
/// precedes.
bool may_lose_commit(const session_state& session, const server_connection& server)
{
    const auto& work = session.work();
    return keeps_implicit_block(server) && session.transaction.status() == 'T' &&
           work.progress.transaction_state == request_progress::after_execute::none &&
           session.is_main(server) && !work.request.has_message([](const request_message& item) {
               return item.type == 'P' || item.type == 'B';
           });
}

/// Returns statements that switch from the settings `from` to `to` and back, if user code may have
/// changed settings on the connection. The values to restore are then unknown, so the server saves
/// them until the end of the transaction.
settings_switch switch_with_saved_values(const session_settings::text_settings_ptr& from,
                                         const session_settings::text_settings_ptr& to,
                                         bool is_local)
{
    settings_switch switching;
    if (session_settings::are_equal(from, to)) return switching;
    session_settings::text_settings named;
    for (const auto& each : {from, to}) {
        if (each) named.insert(each->begin(), each->end());
    }
    for (const auto& [name, sql] : named) {
        switching.apply.push_back(fmt::format("SELECT pg_catalog.set_config('pgtorii.saved_{0}',"
                                              " pg_catalog.current_setting('{0}'), true)",
                                              name));
        switching.restore.push_back(
            fmt::format("SELECT pg_catalog.set_config('{0}',"
                        " pg_catalog.current_setting('pgtorii.saved_{0}'), {1})",
                        name, is_local));
    }
    const auto until =
        is_local ? session_settings::reach::transaction : session_settings::reach::session;
    std::ranges::move(session_settings::statements_between(from, to, until),
                      std::back_inserter(switching.apply));
    return switching;
}

sequence_use sequence_use_of(session_state& session, const routing::query_facts_ptr& sent)
{
    using routing::statement_effects;
    const auto found = possible_effects(session, routing::content_of(sent));
    sequence_use use{
        .advances = found.leaves(statement_effects::sequence_values | statement_effects::anything),
        .reads_values = found.leaves(statement_effects::reads_sequences)};
    use.is_unknown = found.leaves(statement_effects::anything);
    use.is_likely = found.leaves(statement_effects::sequence_values);
    bool is_read = true;
    for (const auto& statement : sent->statements) {
        for_each_nested_statement(session.record, session.work(), statement,
                                  [&](const routing::statement_facts& each) {
                                      use.reads_values |= each.tells_numbers;
                                      use.is_likely |= use.advances && routing::inserts_rows(each);
                                      is_read = is_read && each.is_read;
                                  });
    }
    // The catalog facts of DDL may expire between Bind and Execute, and DISCARD SEQUENCES at that
    // point would begin a pipeline, so discard beforehand.
    use.advances |= !session.work().request.has_end && sent->first().changes_schema;
    use.is_unlikely = is_read && !found.leaves(statement_effects::sequence_values) &&
                      routing::is_unlikely(found.uncertainty);
    use.is_clean_call = !sent->is_multi() &&
                        sent->first().kind == routing::statement_kind::select &&
                        !sent->first().takes_numbers && !sent->first().uses_defaults &&
                        !use.reads_values && found.state == statement_effects::sequence_values;
    return use;
}

bool cannot_use_sequences(const routing::query_facts& text)
{
    return count_before_snapshot(text) == text.statements.size() ||
           (text.is_self_contained && (routing::begins_or_ends(text.first()) ||
                                       text.first().kind == routing::statement_kind::set));
}

/// Returns true if DISCARD SEQUENCES can precede the current request, and `test` holds for a text
/// that the request may run. Otherwise that command goes directly before its Execute, or into its
/// Query.
bool can_discard_before(const session_state& session, const server_connection& server,
                        const auto& test)
{
    const auto& request = session.work().request;
    if (request.items.empty())
        return request.facts && !discards_inside_query(session, server) && test(request.facts);
    // DISCARD takes a snapshot, so it must follow such statements.
    const auto precedes_snapshot = [](const request_message& item) {
        return item.is(routing::statement_kind::begin) ||
               (item.facts() && must_precede_snapshot(item.facts()->first()));
    };
    if (session.transaction.status() == 'E' ||
        (server.status == 'T' && request.has_message(precedes_snapshot)))
        return false;
    return request.has_message([&](const request_message& item) {
        if (item.type == 'F')
            return !is_large_object_function(item.function) &&
                   test(session.worker().unreadable_facts);
        const bool prepares = item.type == 'P' || item.type == 'B';
        const bool may_run = item.type == 'E' || (prepares && !request.has_end);
        return may_run && item.facts() && test(item.facts());
    });
}

}  // namespace

bool lacks_statement(session_record& record, server_connection& server,
                     const prepared_statement& wanted, const std::string& name)
{
    const auto entry = server.statements.find(name);
    if (entry == server.statements.end() || !entry->second.serves_as(wanted)) return true;
    if (entry->second.is_unread &&
        !session_settings::are_equal(wanted.text_settings, record.settings.text_settings_now())) {
        return true;
    }
    // Adopt the statement, which may have been prepared for another session or name.
    entry->second.id = wanted.id;
    return false;
}

bool lacks_statements(session_record& record, const session_work& work, server_connection& server)
{
    return std::ranges::any_of(work.needed_statements, [&](const prepared_ptr& each) {
        return lacks_statement(record, server, *each, each->name);
    });
}

bool must_replay_all(session_record& record, server_connection& server,
                     const std::vector<prepared_ptr>& wanted, bool are_listed)
{
    return are_listed && std::ranges::any_of(wanted, [&](const prepared_ptr& each) {
               return lacks_statement(record, server, *each, each->name);
           });
}

settings_switch settings_switch_for(session_state& session, const server_connection& server,
                                    const prepared_statement& wanted)
{
    auto& record = session.record;
    const auto& current = record.settings.text_settings_now();
    const auto needed = keeps_literals(record, wanted)
                            ? wanted.text_settings
                            : with_lexical_settings(current, wanted.text, wanted.text_settings);
    if (!routing::is_unlikely(server.residue.uncertainty())) {
        const auto assumed = with_doubtful_settings(session, wanted, current);
        return switch_with_saved_values(assumed, needed,
                                        session.transaction.status() != 'I' || assumed != current);
    }
    const auto until = record.settings.has_uncommitted() ? session_settings::reach::transaction
                                                         : session_settings::reach::session;
    return {.apply = session_settings::statements_between(current, needed, until),
            .restore = session_settings::statements_between(needed, current, until)};
}

placed_statement placed_by_replay(const session_state& session, const server_connection& server,
                                  const prepared_statement& statement, std::uint64_t shape)
{
    auto placed = placed_statement::replayed(statement, shape);
    // No other session may adopt a statement whose reading the switch does not ensure.
    if (may_misread_replay(session, server, statement)) placed.content = 0;
    return placed;
}

void add_preparation(internal_messages& out, const prepared_statement& wanted,
                     const settings_switch& switching)
{
    out.run_each(switching.apply);
    if (wanted.is_replayed_as_sql())
        out.run(wanted.text);
    else
        out.parse(wanted.name, wanted.query(), wanted.parameter_types());
    out.run_each(switching.restore);
}

void replay_in_request(session_state& session, server_connection& server,
                       const prepared_statement& wanted)
{
    internal_messages out{session.worker(), server};
    out.drop_statement(wanted.name).to(consumer::replay);
    add_preparation(out, wanted, settings_switch_for(session, server, wanted));
    out.send();
    server.statements[wanted.name] = placed_by_replay(session, server, wanted);
    server.note_brought(wanted.name);
}

void close_stale_names(session_state& session, server_connection& server)
{
    bool is_closed = false;
    for (const auto& each : session.work().request.facts->statements) {
        if (!names_prepared_statement(each.kind)) continue;
        if (session.record.prepared.find(each.name) || !server.statements.contains(each.name))
            continue;
        internal_messages{session.worker(), server}.drop_statement(each.name).send();
        is_closed = true;
    }
    if (is_closed) internal_messages{session.worker(), server}.sync().send();
}

void close_dropped_statements(worker_context& worker, const session_record& record,
                              server_connection& server, bool needs_sync)
{
    bool is_closed = false;
    for (const auto& name : std::exchange(server.names_to_close, {})) {
        const auto entry = server.statements.find(name);
        if (entry == server.statements.end()) continue;
        const auto current = record.prepared.find(name);
        if (current && current->id == entry->second.id) continue;
        internal_messages{worker, server}.drop_statement(name).send();
        is_closed = true;
    }
    if (is_closed && needs_sync) internal_messages{worker, server}.sync().send();
}

void prepare_for_message(session_state& session, server_connection& server,
                         const request_message& item)
{
    if (item.type == 'P') show_lexical_settings(session, server, item);
    if (item.type == 'B' || item.type == 'E') follow_transaction(session, server, item);
    if (item.type == 'S' && may_lose_commit(session, server))
        internal_messages{session.worker(), server, consumer::replay}.only_parse("").send();
    // A plain read names no other statement.
    const auto* const facts = item.facts().get();
    const bool needs_checks = facts && !facts->is_plain_read;
    if (needs_checks && !server.ledger.is_skipping()) {
        // Close other sessions' statements that the SQL could see. For a portal, that was done
        // before its Bind.
        const bool uses_portal = item.type == 'E' || (item.type == 'D' && item.names_portal);
        if (!uses_portal) {
            for (const auto& name : foreign_statements(session.record, session.checkout,
                                                       session.work(), server, *facts)) {
                internal_messages{session.worker(), server}.drop_statement(name).send();
            }
        }
        if (names_statements(item)) replay_named(session, server, item);
        if (item.type == 'E' && session.transaction.has_unreported_loss() &&
            commits(facts->first()) && !session.record.tracker.request_ends_transaction()) {
            // After this error the server skips the COMMIT and the rest of its request.
            internal_messages out{session.worker(), server, consumer::lost_commit};
            out.run("ROLLBACK").run("pgtorii: the transaction of this COMMIT was lost").send();
        }
        if (item.type == 'E' && session.is_main(server) &&
            needs_earlier_snapshot(session.record, session.transaction, *facts))
            take_snapshot_in_request(session.worker(), server);
        if (facts->uses_process_ids && item.type == 'E') {
            session.ids().send_checks(server, item);
        } else if (facts->uses_process_ids && item.type == 'B') {
            if (const auto replacement = session.ids().rewrite_for_bind(server, item))
                return replay_statement(session, server, *replacement);
        }
    }
    if (needs_statement(session.record, server, item) || stale_name(server, item) ||
        item.is_lost_portal)
        synchronize_object(session, server, item);
    if (const auto& arguments = item.extra().cached_arguments) {
        internal_messages{session.worker(), server, consumer::replay}
            .run_portal(*item.statement, *arguments)
            .send();
    }
    // Only the catalog shows whether a view calls currval().
    const bool may_read_values = facts && facts != session.work().request.plain_read &&
                                 server.residue.has(residue::foreign_sequences);
    if ((needs_checks || may_read_values) && item.type == 'E' &&
        must_discard_sequences(session, server, item.facts()))
        discard_sequences_in_request(session.worker(), server);
}

bool needs_earlier_snapshot(const session_record& record, const transaction& transaction,
                            const routing::query_facts& text)
{
    if (!transaction.has_read_elsewhere() || transaction.has_snapshot() ||
        record.tracker.request_ends_transaction())
        return false;
    for (const auto& each : text.statements) {
        if (ends_transaction(each)) break;
        if (changes_characteristics(each) || each.kind == routing::statement_kind::unparsed)
            return true;
    }
    return false;
}

void take_snapshot_in_request(worker_context& worker, server_connection& primary)
{
    internal_messages{worker, primary}.only_parse("SELECT 1").send();
}

bool must_discard_sequences(session_state& session, server_connection& server,
                            const routing::query_facts_ptr& sent)
{
    auto& checkout = session.checkout;
    if (!checkout.shares_connections() || server.node() != checkout.main_node()) return false;
    // After an Execute, the server has either left the failed transaction or skips the rest.
    if ((server.status == 'E' && !session.work().progress.has_executed) ||
        cannot_use_sequences(*sent))
        return false;
    const auto use = sequence_use_of(session, sent);
    if (use.advances && session.client.settings->pin_sequence_numbers && !use.is_unlikely)
        pin(session, "numbers from sequences");
    const auto& request = session.work().request;
    const bool is_alone = session.transaction.status() == 'I' && request.has_end &&
                          (request.items.empty() || !request.is_pipeline) &&
                          !session.pinning.is_pinned();
    if (!checkout.sequences.note_use(server, use, is_alone)) return false;
    if (!server.residue.remove(residue::foreign_sequences)) return false;
    session.work().progress.has_sent_discard = true;
    return true;
}

bool discards_inside_query(const session_state& session, const server_connection& server)
{
    const auto& work = session.work();
    const bool is_in_transaction = server.status != 'I' || (session.transaction.is_in_request() &&
                                                            work.progress.has_embedded_query);
    return is_in_transaction && count_before_snapshot(*work.request.facts) > 0;
}

bool reads_foreign_sequences(session_state& session, const server_connection& server)
{
    if (!server.residue.has(residue::foreign_sequences) || !session.checkout.shares_connections() ||
        server.node() != session.checkout.main_node())
        return false;
    return can_discard_before(session, server, [&](const routing::query_facts_ptr& text) {
        if (cannot_use_sequences(*text)) return false;
        const auto use = sequence_use_of(session, text);
        // If DISCARD were canceled, the request would still run outside a transaction block, or
        // after a ROLLBACK. In a failed transaction, there is no later chance for a Query with
        // unknown effects.
        return use.reads_values || (use.is_unknown && (server.status == 'I' || text->is_multi())) ||
               (use.advances && session.transaction.status() == 'E' && text->is_multi());
    });
}

bool discard_sequences_before_request(session_state& session, server_connection& server)
{
    const auto& request = session.work().request;
    if (request.is_single_statement && request.plain_read) return false;
    const auto must_discard = [&](const routing::query_facts_ptr& text) {
        return must_discard_sequences(session, server, text);
    };
    if (!can_discard_before(session, server, must_discard)) return false;
    internal_messages out{session.worker(), server, consumer::sequence_reset};
    out.run("DISCARD SEQUENCES").sync().send();
    return true;
}

void discard_sequences_in_request(worker_context& worker, server_connection& server)
{
    internal_messages{worker, server, consumer::replay}.run("DISCARD SEQUENCES").send();
    server.note_sequences_discarded();
}

}  // namespace pgtorii::core
