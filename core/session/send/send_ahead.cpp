#include "core/session/send/send.hpp"

#include "core/base/scope_exit.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/common_pool.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/request/pipeline.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns true for a query, data change, BEGIN, COMMIT or ROLLBACK that changes no session state.
bool can_pipeline(const client& client, const routing::query_facts& text)
{
    if (text.is_plain_read) return true;
    if (text.is_multi() || text.names_statements || text.uses_process_ids) return false;
    const auto& first = text.first();
    if (routing::begins_or_ends(first))
        return !first.chain && client.mode != config::pool_mode::statement;
    using enum routing::statement_kind;
    return first.kind != show && first.kind != empty && !routing::has_session_effects(text) &&
           !first.has_into && first.told_settings.empty();
}

/// Returns the possible effects of the analyzed request, or nullopt if later requests may depend on
/// them.
std::optional<routing::statement_effects> pipelined_effects(session_state& session, bool is_main)
{
    using routing::statement_effects;
    const auto& text = session.work().request.facts;
    if (text.get() == session.work().request.plain_read && !session.cluster().cache)
        return statement_effects::harmless();
    auto found = possible_effects(session, text, is_main);
    unsigned allowed = statement_effects::sequence_values | statement_effects::reads_sequences;
    if (found.uncertainty != routing::uncertainty::none) {
        // If no feature needs the exact effects, the catalog is not read and no check follows.
        if (!routing::is_unlikely(found.uncertainty) ||
            needs_effect_analysis(session.client, session.checkout))
            return std::nullopt;
        allowed |= statement_effects::anything;
    } else if (found.catalog != routing::catalog_effect::none) {
        return std::nullopt;
    }
    // The analysis relies on READ ONLY, which a queued request may have ended.
    const bool hides_writes = session.record.tracker.is_read_only() &&
                              (found.runs_code || text->first().has_modifying_with);
    if (found.leaves(~allowed) || hides_writes) return std::nullopt;
    return found;
}

request_effect classify_request(const routing::statement_facts& statement,
                                const routing::statement_effects& effects, bool is_main)
{
    if (!is_main) return request_effect::read;
    switch (statement.kind) {
    case routing::statement_kind::begin: return request_effect::begin;
    case routing::statement_kind::commit: return request_effect::commit;
    case routing::statement_kind::rollback: return request_effect::rollback;
    default: break;
    }
    if (effects.runs_code || (!statement.is_read && !effects.only_reads))
        return request_effect::write;
    return effects.only_reads ? request_effect::read : request_effect::unproven_read;
}

bool resolves_commits(const session_state& session)
{
    return session.client.settings->resolve_commits || session.work().commit.is_enabled();
}

/// Records a request that has been sent, and closes the pipeline if the next must await its reply.
void note_pipelined(session_state& session, const routing::statement_facts& statement,
                    request_effect effect, bool replaces_unnamed)
{
    using enum request_effect;
    auto& pipeline = *session.work().pipeline;
    // Confirming or resolving a commit needs the connection directly after that commit.
    if (pipeline.would_commit(effect) &&
        (session.cluster().view->is_synchronous || resolves_commits(session)))
        pipeline.close();
    // Local settings and temporary tables may end here, which changes the meaning of later
    // statements.
    if ((effect == commit || effect == rollback) &&
        (session.record.settings.has_uncommitted() || session.effects.may_have_temporary()))
        pipeline.close();
    const auto highest_level =
        statement.begin_read_only && session.client.rules()->balances_repeatable_read()
            ? routing::isolation::repeatable_read
            : routing::isolation::read_committed;
    const bool begins_on_primary =
        effect == begin && (statement.begin_isolation > highest_level ||
                            (!statement.begin_read_only &&
                             !session.client.settings->load_balance_read_write_transactions));
    pipeline.note_sent(effect, replaces_unnamed, effect == write || begins_on_primary);
}

/// Returns true if no check, replay or change of server is due before the session's next request.
bool has_no_work_due(const session_state& session, const server_connection& server)
{
    const auto& client = session.client;
    const auto& cluster = session.cluster();
    const auto& checkout = session.checkout;
    const auto& effects = session.effects;
    const auto& view = *cluster.view;
    if (client.is_over() || client.is_finishing || client.wants_cancel || cluster.paused)
        return false;
    if (checkout.main_node() != view.primary || server.node() == view.leaving ||
        !view.is_current(server.node(), server.node_generation) ||
        checkout.rejects_connections(server.node()))
        return false;
    if (server.cancels_under_way > 0 || server.residue.has(residue::late_cancel) ||
        server.residue.has(residue::lost) || !server.residue.accepts_messages())
        return false;
    if (effects.facts_may_be_stale() || effects.commit_may_run_code() || effects.catalog.has_ddl())
        return false;
    if (std::ranges::any_of(follow_ups, [&session](const follow_up& each) {
            return each.stops_pipeline && each.is_due(session);
        }))
        return false;
    // Each retry returns requests to the input, which must not grow without bound.
    return client.input.capacity() <= 4 * pipeline::bytes_max &&
           !session.work().retry_buffer.is_due() &&
           !session.work().progress.commit_wait.is_suspected();
}

/// Returns true if the extended-protocol request executes only the statement that
/// `work.request.facts` describes, once, and creates no named statement or portal.
bool runs_one_statement(const session_work& work)
{
    if (work.request.is_single_statement) return true;
    std::string types;
    for (const auto& item : work.request.items) {
        types += item.type;
        if (item.type == 'S') break;
        if (!item.statement || item.statement != work.request.items.front().statement ||
            item.facts() != work.request.facts || item.name_bytes > 0)
            return false;
    }
    return work.request.facts &&
           (types == "BES" || types == "BDES" || types == "PBES" || types == "PBDES");
}

/// Makes the current request the first of a pipeline. Returns false if none may follow it.
bool begin_pipeline(session_state& session, const server_connection& server,
                    const request_framing& current)
{
    auto& work = session.work();
    const auto& checkout = session.checkout;
    const auto* const cache = session.cluster().cache;
    const bool is_single = current.type == request_framing::kind::query ||
                           (current.has_end && runs_one_statement(work));
    if (!is_single || !current.is_whole || !can_pipeline(session.client, *work.request.facts))
        return false;
    // The client does not expect a deferred BEGIN, a reset or a replayed Parse to fail, so nothing
    // is pipelined after them.
    const bool has_replayed = !work.request.replaces_unnamed() && work.pending.parses().size() > 0;
    if (work.progress.has_sent_deferred_begin || work.progress.has_sent_reset || has_replayed ||
        work.retry_buffer.is_retrying() || session.transaction.status() == 'E')
        return false;
    if (session.channels.is_listening() || checkout.has_extra_slot() || (cache && cache->shared))
        return false;
    const bool is_main = server.node() == checkout.main_node();
    const auto found = pipelined_effects(session, is_main);
    if (!found) return false;
    work.pipeline = std::make_unique<pipeline>(server.node(), checkout.main_node(),
                                               session.transaction.status() != 'I', session.now());
    session.causal.begin_pipeline(current.bytes);
    const auto& statement = work.request.facts->first();
    const auto effect = classify_request(statement, *found, is_main);
    const bool writes =
        effect != request_effect::commit && session.record.tracker.request_may_commit();
    note_pipelined(session, statement, writes ? request_effect::write : effect,
                   work.request.replaces_unnamed());
    return true;
}

/// Finds a Query, or the messages of one statement up to their Sync, at the head of the input. The
/// type is `none` if the request is incomplete, and `broken` if it is of any other form.
request_framing frame_next_request(client& client)
{
    constexpr int message_count_max = 5;
    std::size_t at = 0;
    for (int count = 0; count < message_count_max;) {
        const auto header = protocol::peek_header(client.input.bytes().subspan(at));
        const auto end = at + (header ? header->total() : protocol::frame_header::size);
        if (end > pipeline::request_bytes_max || (header && client.check_message(*header))) break;
        if (end > client.input.size()) {
            if (!client.read_more(end)) return {};
            continue;
        }
        if (header->type == 'Q' && at == 0 && header->body_size() > 0)
            return {.type = request_framing::kind::query, .bytes = end};
        if (header->type == 'S') return {.type = request_framing::kind::extended, .bytes = end};
        if (std::string_view{"PBDE"}.find(header->type) == std::string_view::npos) break;
        at = end;
        ++count;
    }
    return {.type = request_framing::kind::broken};
}

/// Analyzes and routes the next request. Returns false if it must wait for the earlier ones.
bool examine_next(session_state& session, server_connection& server, const request_framing& framing,
                  queued_request& next)
{
    auto& work = session.work();
    const auto& pipeline = *work.pipeline;
    const bool is_main = server.node() == pipeline.main_node();
    // The stages examine the current request, so the next one takes its place meanwhile.
    std::swap(work.request, next.request);
    const scope_exit restore{[&] { std::swap(work.request, next.request); }};
    const auto sql = analyze_ahead(session, framing);
    if (!sql || !can_pipeline(session.client, *work.request.facts)) return false;

    begin_routing(session, framing.bytes);
    const auto route = resolve(session, decide_route(session, work.request.facts, *sql,
                                                     framing.type != request_framing::kind::query));
    next.choice = route.choice;
    if (work.request.question || route.choice.target == routing::target::local) return false;
    if (session.client.uses_common_pool && !suits_common_pool(session, framing)) return false;
    if (route.node != server.node() || must_wait(session, route)) {
        if (!pipeline.forces_primary_reads()) return false;
        next.choice = {routing::target::primary, routing::reason::multi_statement};
    }
    if (may_conflict(session) && conflict_of(session, framing, server)) return false;
    work.request.reason = next.choice.reason;

    auto found = pipelined_effects(session, is_main);
    if (!found || !is_ready_for_pipelining(session, server)) return false;
    next.effects = std::move(*found);
    next.effect = classify_request(work.request.facts->first(), next.effects, is_main);
    if (is_main && next.effects.state != 0 && server.residue.has(residue::foreign_sequences))
        return false;
    if (next.effects.leaves(routing::statement_effects::reads_sequences) &&
        work.progress.has_sent_discard)
        return false;
    if (next.effect == request_effect::begin) return !pipeline.is_in_block();
    return !pipeline.would_commit(next.effect) || !resolves_commits(session);
}

/// Appends the request to the connection's output.
void write_request(worker_context& worker, server_connection& server, const queued_request& queued)
{
    const server_connection::scoped_cork cork{server};
    if (queued.request.items.empty()) server.send(queued.bytes());
    for (const auto& item : queued.request.items)
        write_message(worker, server, item, queued.bytes().subspan(item.offset));
}

/// Returns false if the next request is incomplete or must wait.
bool send_next(session_state& session, server_connection& server)
{
    auto& client = session.client;
    auto& pipeline = *session.work().pipeline;
    const auto framed = frame_next_request(client);
    if (framed.type == request_framing::kind::none) return false;
    queued_request next;
    if (framed.type == request_framing::kind::broken ||
        !examine_next(session, server, framed, next)) {
        pipeline.close();
        return false;
    }
    next.messages = protocol::as_text(client.input.bytes().first(framed.bytes));
    client.input.consume(framed.bytes);
    // The server may commit before the request becomes the current one.
    if (session.cluster().cache && server.node() == pipeline.main_node()) {
        session.writes.suspend_results(next.effects, pipeline.cache_guard());
        if (next.effect == request_effect::commit) session.writes.expect_commit();
    }
    const auto effect = next.effect;
    pipeline.push(std::move(next));
    const auto& sent = pipeline.queued().back();
    note_pipelined(session, sent.request.facts->first(), effect, sent.request.replaces_unnamed());
    write_request(session.worker(), server, sent);
    return true;
}

}  // namespace

void send_ahead(session_state& session, server_connection& server, const request_framing& current)
{
    auto& work = session.work();
    if (work.progress.is_open_ended() || server.ledger.is_idle()) return;
    if (work.pipeline && !work.pipeline->wants_more()) return;
    if (!has_no_work_due(session, server)) return;
    if (!work.pipeline && !begin_pipeline(session, server, current)) return;
    auto& pipeline = *work.pipeline;
    const auto& checkout = session.checkout;
    if (pipeline.has_advanced() && (pipeline.has_expired(session.now()) ||
                                    (checkout.shares_connections() && !pipeline.is_in_block() &&
                                     checkout.has_waiting_clients())))
        return pipeline.close();
    // The requests collect in the connection's output buffer, up to the pipeline's limits. relay()
    // sends them.
    while (pipeline.has_room() && send_next(session, server)) {
    }
}

}  // namespace pgtorii::core
