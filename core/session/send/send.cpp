#include "core/session/send/send.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/internal_query.hpp"
#include "protocol/writer.hpp"
#include "routing/catalog/queries.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string_view>

namespace pgtorii::core {

namespace {

/// Returns true if the request changes nothing, so that another server may run it again.
bool is_retryable(session_state& session)
{
    if (has_unmovable_state(session)) return false;
    const auto& work = session.work();
    const auto is_harmless = [](const routing::query_facts_ptr& facts) {
        return facts && std::ranges::all_of(facts->statements, [](const auto& each) {
                   return each.is_read || each.kind == routing::statement_kind::begin;
               });
    };
    if (work.request.items.empty() || work.request.is_single_statement)
        return is_harmless(work.request.facts);
    return std::ranges::all_of(work.request.items, [&](const request_message& item) {
        return item.type != 'F' && (!item.statement || is_harmless(item.facts()));
    });
}

/// Returns true for a complete request of bounded size with one Query, or at most one Execute.
bool is_small_request(const client& client, const session_work& work,
                      const request_framing& framing)
{
    if (std::cmp_greater(framing.bytes, client.settings->repair_bytes_max) || !framing.is_whole ||
        !framing.has_end)
        return false;
    return framing.type == request_framing::kind::query || work.request.is_single_statement ||
           (framing.type == request_framing::kind::extended && work.request.count('E') <= 1);
}

/// Keeps the messages of a read outside a transaction, so that another server can run it.
void save_for_retry(session_state& session, const server_connection& server,
                    const request_framing& framing, std::span<const std::byte> bytes)
{
    auto& work = session.work();
    work.retry_buffer.forget();
    const bool is_main = session.is_main(server);
    if (session.transaction.status() != 'I' || session.checkout.is_exclusive ||
        (is_main && !is_retryable(session)))
        return;
    if (is_small_request(session.client, work, framing))
        work.retry_buffer.save_request(bytes, is_main);
}

/// Starts the time after which leave_idle_standby() may act.
void note_standby_use(client& client, session_work& work)
{
    if (!client.settings->load_balance_driver_transactions) return;
    if (work.request.items.empty() || work.request.is_single_statement)
        work.standby.note_unnamed_portal(false);
    client.worker.loop.arm(work.standby.restart_idle_limit(client.events, event_deferred),
                           fixed_limits.idle_standby);
}

/// Returns true if a request that has been sent in a transaction can be run again elsewhere.
bool may_retry_in_transaction(const session_state& session, const request_framing& framing)
{
    const auto& work = session.work();
    if (!may_move_transaction(session) || !is_small_request(session.client, work, framing))
        return false;
    // A lost ROLLBACK is answered without a server.
    return framing.type != request_framing::kind::query ||
           (!work.request.facts->is_multi() &&
            work.request.facts->first().kind != routing::statement_kind::rollback);
}

/// Keeps a request of a transaction block if it may be retried. Its effects must be recorded.
void save_for_retry_in_transaction(session_state& session, const server_connection& server,
                                   const request_framing& framing, std::span<const std::byte> bytes)
{
    auto& work = session.work();
    if (work.progress.has_earlier_snapshot) return;
    const bool may_move =
        !session.is_main(server) && work.request.reason != routing::reason::portal_place;
    if (may_move ? is_small_request(session.client, work, framing)
                 : may_retry_in_transaction(session, framing))
        work.retry_buffer.save_request(bytes, !may_move);
}

/// Makes a request the current one, whether it is about to be sent or was sent ahead. `main` is the
/// node of its writes.
void begin_request(session_state& session, const server_connection& server,
                   const request_framing& framing, std::span<const std::byte> bytes, int main)
{
    auto& work = session.work();
    session.transaction.enter_request(main);
    session.transaction.forget_ended_reads();
    enter_request(work);
    work.progress.has_earlier_snapshot = session.record.tracker.has_standby_snapshot();
    if (server.residue.has(residue::read_transaction)) note_standby_use(session.client, work);
    work.reads.before_read(session.cluster().view->loss_count);
    save_for_retry(session, server, framing, bytes);
}

/// Records that `server` serves the current request, or its next segment.
void begin_segment(session_state& session, server_connection& server,
                   const request_framing& framing)
{
    auto& work = session.work();
    work.progress.send_to(server.node());
    // The request has waited, and was analyzed with older catalog facts than the connection's last
    // reset assumes. It may leave unnoticed settings, so the next client needs another reset.
    if (session.client.catalog().has_changed_since(work.request.catalog_revision)) [[unlikely]]
        server.residue.add(residue::hidden_settings);
    server.residue.add(residue::client_requests);
    // Leading SET commands fire no trigger, and their connection may yet be exchanged.
    if (session.pinning.last_request_at() != clock::time_point::min() ||
        session.checkout.shares_connections() || !framing.is_whole || work.pipeline ||
        !cannot_see_custom_settings(session.transaction, work))
        session.pinning.note_request(session.now());
    if (framing.type != request_framing::kind::query && work.request.is_single_statement)
        record_portal(session.transaction, work, server.node());
}

/// Returns the statement names of the check for catalog changes and of the first query of the
/// session state check.
const std::array<std::string, 2>& check_names()
{
    static const std::array names{fmt::format("{}effects", catalog_statement_prefix),
                                  fmt::format("{}state", catalog_statement_prefix)};
    return names;
}

bool is_check_prepared(const server_connection& server, const std::string& name)
{
    const auto entry = server.statements.find(name);
    return entry != server.statements.end() && entry->second.id == catalog_statement;
}

/// Returns a statement that fails unless those of `names` that were prepared are still pgtorii's.
std::string guard_sql(const server_connection& server, std::span<const std::string> names,
                      bool limits_lock_waits)
{
    std::string sql = "SELECT 1";
    // The client may have committed, and must not wait for another session's lock on a catalog.
    if (limits_lock_waits) sql += ", pg_catalog.set_config('lock_timeout', '1s', true)";
    std::string condition;
    int count = 0;
    for (const auto& each : names) {
        if (is_check_prepared(server, each))
            condition +=
                fmt::format("{}pg_catalog.texteq(name, '{}')", count++ > 0 ? " OR " : "", each);
    }
    if (count == 0) return sql;
    return sql + fmt::format(", pg_catalog.int8div(1, pg_catalog.int8div(pg_catalog.count(*), {}))"
                             " FROM pg_catalog.pg_prepared_statement() WHERE NOT from_sql AND ({})",
                             count, condition);
}

void add_effect_check(internal_messages& out, const server_connection& server,
                      std::span<const std::string> names, bool limits_lock_waits)
{
    out.run(guard_sql(server, names, limits_lock_waits));
    if (names.empty())
        out.run(routing::queries::effect_check);
    else
        out.run_prepared(names.front(), routing::queries::effect_check);
}

/// Returns true if a check for catalog changes will follow the current request. After known DDL it
/// does not.
bool expects_effect_check(session_state& session)
{
    const auto& work = session.work();
    const auto is_unknown = [&](const routing::query_facts_ptr& text) {
        return text && text.get() != work.request.plain_read &&
               possible_effects(session, text).catalog == routing::catalog_effect::unknown;
    };
    if (work.request.items.empty()) return is_unknown(work.request.facts);
    return work.request.has_message([&](const request_message& item) {
        return item.type == 'E' && item.statement && is_unknown(facts_run_by(*item.statement));
    });
}

/// Queues an effect check ahead of the current request if that has unknown effects, so that earlier
/// writes to the catalogs are not taken for its DDL. `server` must be idle and outside a
/// transaction, which a failure of the check would abort.
void queue_counter_baseline(session_state& session, server_connection& server)
{
    if (!needs_effect_analysis(session.client, session.checkout) || !expects_effect_check(session))
        return;
    internal_messages out{session.worker(), server, consumer::counter_baseline};
    if (server.catalog_counters.loses_reported_rows()) {
        // The backend sends a statistics report that is due after the next transaction. Let that be
        // an empty one.
        out.run("SELECT WHERE false").sync();
    }
    // Preparing the check here would show it to a request that lists prepared statements.
    const auto names =
        std::span{check_names()}.first(is_check_prepared(server, check_names().front()) ? 1 : 0);
    add_effect_check(out, server, names, !session.client.catalog().refuses_set_config);
    out.sync().queue();
}

void queue_begin_statement(session_state& session, server_connection& server, bool is_standby)
{
    internal_messages out{session.worker(), server, consumer::prelude};
    out.parse({}, session.record.tracker.modes().begin_statement(is_standby));
    out.bind({}, {}).execute({});
    const auto& items = session.work().request.items;
    // A later Bind of the unnamed statement must not run this BEGIN.
    if (!items.empty() && (items.front().type != 'P' || items.front().name_bytes > 0)) {
        out.close_statement({});
        server.statements.erase(std::string{});
    }
    out.queue();
}

}  // namespace

void queue_begin(session_state& session, server_connection& server)
{
    queue_begin_statement(session, server, false);
    session.transaction.end_deferral();
    session.work().progress.has_sent_deferred_begin = true;
    session.cluster().counters.count(server.node(), routing::statement_class::other);
}

void record_portal(const transaction& transaction, session_work& work, int node)
{
    if (transaction.status() != 'I' || !work.request.facts->is_plain_read)
        work.portals.open_unnamed(work.request.items[work.request.items.size() - 2].statement,
                                  node);
}

void send_request(session_state& session, server_connection& server, const request_framing& framing)
{
    auto& work = session.work();
    auto& checkout = session.checkout;
    auto& transaction = session.transaction;
    const auto bytes = session.client.input.bytes().first(framing.bytes);
    const bool is_new = !transaction.is_in_request();
    const int main = checkout.main_node();
    const bool begins = transaction.is_deferred() && server.node() == main;
    always_assert(!begins || (is_new && work.request.sends_deferred_begin));
    const bool resets = may_reset_inline(session, framing, server);
    const bool joins = joins_with_request(session, server);
    if (joins) {
        server.residue.add(residue::read_transaction);
        server.transaction_settings = 0;
    }
    if (is_new) begin_request(session, server, framing, bytes, main);
    if (server.ledger.is_idle()) send_application_name(session, server);
    if (!server.names_to_close.empty() && server.ledger.is_idle())
        close_dropped_statements(session.worker(), session.record, server,
                                 framing.type != request_framing::kind::extended);
    const bool is_idle = server.ledger.is_idle();
    if (server.catalog_counters.wants_baseline(session.now()) && is_new && is_idle &&
        server.node() == main && transaction.status() == 'I' && framing.is_whole) [[unlikely]]
        queue_counter_baseline(session, server);
    if (!work.request.items.empty() && is_idle)
        (void)discard_sequences_before_request(session, server);
    begin_segment(session, server, framing);
    server.last_request_at = session.now();
    if (resets) queue_reset(session, server);
    if (begins) queue_begin(session, server);
    if (joins) {
        queue_begin_statement(session, server, true);
        work.progress.has_sent_standby_begin = true;
    }

    if (framing.type == request_framing::kind::query) {
        send_query(session, server, framing, bytes);
    } else {
        work.portals.place(server.node());
        send_extended(session, server, bytes);
        // On the primary the rest of the request can be streamed, unless it may use portals on
        // other nodes, or conflict with what the transaction has read there.
        if (work.progress.is_open_ended()) {
            work.progress.awaits_bind =
                is_new && session.cluster().cache && only_describes(work.request.items);
            work.progress.continue_in_segments(
                framing.is_whole &&
                (work.progress.awaits_bind || server.node() != checkout.main_node() ||
                 work.standby.has_reads() || session.record.tracker.has_standby_snapshot() ||
                 (checkout.connections.size() > 1 &&
                  work.portals.has_on_other_nodes(checkout.main_node()))));
        }
    }
    if (begins || joins || resets) (void)server.flush();  // the next read detects a failure
    if (begins) {
        // This request cannot commit, so the next primary may run it if this one is lost. Unknown
        // code may have effects outside its transaction.
        const bool has_code = server.residue.has(residue::unknown_state) ||
                              server.residue.has(residue::names_by_code);
        if (!has_code && !has_unmovable_state(session)) work.retry_buffer.save_request(bytes, true);
    } else if (is_new && transaction.status() == 'T') {
        save_for_retry_in_transaction(session, server, framing, bytes);
    }
    session.client.input.consume(bytes.size());
}

const queued_request& resume_queued(session_state& session, server_connection& server)
{
    auto& work = session.work();
    auto& queued = work.pipeline->advance();
    const auto framing = queued.framing();
    const auto bytes = queued.bytes();
    work.request = std::move(queued.request);
    // After concurrent DDL, an earlier request may have run new code that changed name resolution.
    if (session.effects.facts_may_be_stale() && queued.effect == request_effect::write)
        queued.effects.writes = routing::extent::database;
    session.client.log_received(bytes);

    begin_request(session, server, framing, bytes, work.pipeline->main_node());
    begin_segment(session, server, framing);
    // DISCARD SEQUENCES can be due here only if catalog facts have expired since the request was
    // sent. Leave it to the next request.
    if (!work.request.is_plain_read() &&
        must_discard_sequences(session, server, work.request.facts))
        server.residue.add(residue::foreign_sequences);
    if (framing.type == request_framing::kind::query) {
        note_query(session, server, bytes, true);
        server.ledger.expect(protocol::expected_kind::query);
        work.progress.sent_query(false);
    } else {
        work.progress.await_sync();
        for (const auto& item : work.request.items)
            note_message(session, server, item, bytes.subspan(item.offset));
    }
    if (session.transaction.status() == 'T')
        save_for_retry_in_transaction(session, server, framing, bytes);
    if (work.pipeline->was_canceled()) note_cancel_sent(session, server);
    return queued;
}

void note_unanswered(session_state& session, server_connection& server)
{
    for (const auto& each : session.work().pipeline->queued()) {
        record_effects(session, server, each.effects);
        session.client.log_received(each.bytes());
        if (!each.request.items.empty() && session.client.settings->log_statement)
            session.client.log_statement(each.request.items.front().statement->text);
    }
    session.writes.expect_commit();
}

void send_checks(worker_context& worker, server_connection& server,
                 std::span<const std::string> state_queries, check_options options)
{
    const auto names = std::span{check_names()}.first(!options.prepares       ? 0
                                                      : state_queries.empty() ? 1
                                                                              : 2);
    internal_messages out{worker, server};
    add_effect_check(out, server, names, options.limits_lock_waits);
    // End the transaction, so that the state check does not see the local lock_timeout. No Sync is
    // used, because the check must be skipped after a timeout.
    if (options.limits_lock_waits && !state_queries.empty()) out.run("BEGIN").run("COMMIT");
    if (names.size() > 1) {
        out.run_prepared(names.back(), state_queries.front());
        state_queries = state_queries.subspan(1);
    }
    out.run_each(state_queries).sync().send();
}

bool may_prepare_checks(const session_record& record)
{
    return std::ranges::none_of(check_names(), [&record](const std::string& name) {
        return record.prepared.find(name) != nullptr;
    });
}

void forget_prepared_checks(server_connection& server)
{
    for (const auto& each : check_names()) {
        if (is_check_prepared(server, each)) server.statements[each] = {};
    }
}

}  // namespace pgtorii::core
