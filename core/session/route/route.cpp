#include "core/session/route/route.hpp"

#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/route/balancer.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "protocol/byte_reader.hpp"
#include "routing/catalog/code_summary.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/transaction_time.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::core {

using routing::reason;
using routing::statement_kind;
using routing::target;

namespace {

/// Returns the logical timestamp (ticket) that a standby must have replayed to run a statement.
std::uint64_t ticket_needed_by(session_state& session, const routing::query_facts& text,
                               const routing::query_facts_ptr& prepared,
                               const routing::catalog_facts* catalog)
{
    const auto& first = text.first();
    if (first.destination != routing::destination::balanced && !prepared) return 0;
    // One snapshot serves all reads of the transaction, and the later ones are not known yet.
    if (const auto& tracker = session.record.tracker; tracker.is_repeatable_read())
        return tracker.has_standby_snapshot() ? 0 : session.causal.ticket();
    // The catalog's list of tables does not cover the arguments of EXECUTE, or a query that is
    // given as a string.
    const auto& run = prepared ? routing::content_of(prepared)->first() : first;
    const bool has_all_tables = !run.runs_texts && !run.effects_unknown &&
                                (!prepared || routing::has_no_catalog_names(text)) &&
                                !session.effects.facts_may_be_stale();
    return session.causal.ticket_for(has_all_tables ? catalog : nullptr);
}

/// Returns true for the statement kinds that are routed by their content, and so need catalog
/// facts.
bool is_balancing_query(const checkout& checkout, const routing::query_facts& facts)
{
    if (checkout.is_exclusive || facts.is_multi()) return false;
    switch (facts.first().kind) {
    case routing::statement_kind::select:
    case routing::statement_kind::copy_to:
    case routing::statement_kind::prepare:
    case routing::statement_kind::execute:
    case routing::statement_kind::deallocate: return true;
    default: return false;
    }
}

void ask_for_altered(session_state& session, const routing::query_facts& ddl)
{
    const auto query = query_for_altered(session.client, ddl);
    if (query && lacks_facts(session, query)) session.work().request.question = query;
}

bool may_have_time_parameter(const client& client, const request_message& bind)
{
    return routing::may_have_relative_time(
        protocol::as_text(client.input.bytes().subspan(bind.offset, bind.total)));
}

/// Adds the routing inputs that apply only in a transaction block: earlier settings, and literals
/// such as 'now'.
void add_transaction_traits(session_state& session, std::string_view sql, bool is_extended,
                            routing::session_traits& traits)
{
    const auto& work = session.work();
    const auto& settings = *session.client.settings;
    auto& tracker = session.record.tracker;
    // A setting that did not count as a write starts to count if a reload has disabled both
    // causal_reads and load_balance_after_set_config.
    if (tracker.has_chosen_tenant() && !traits.transaction_written &&
        settings.causal_reads == config::causality::off && !settings.load_balance_after_set_config)
        traits.transaction_written = traits.transaction_has_only_set = true;
    const auto& first = work.request.facts->first();
    // Later reads must see what the statement writes, and a move would lose it.
    if (traits.is_remembered_write && first.kind != routing::statement_kind::explain_route) {
        tracker.keep_transaction();
        session.work().reads.forbid_replay();
    }
    if (first.destination == routing::destination::all || routing::writes_rows(first) ||
        traits.balanced_node == session.transaction.node())
        return;
    traits.has_time_literal = routing::may_have_time_literal(sql) ||
                              (is_extended && work.request.is_single_statement &&
                               may_have_time_parameter(session.client, *work.request.find('B')));
}

/// Returns true if a server may have unrecorded settings from its time as the primary. That time
/// ends as soon as a switchover begins.
bool has_unknown_state_on_former_primary(const session_state& session)
{
    return session.effects.may_have_unknown_state() &&
           std::ranges::any_of(session.checkout.connections, [&session](const auto& server) {
               return !session.is_main(*server) && server->residue.has(residue::unknown_state) &&
                      !server->residue.has_unknown_standby_state();
           });
}

routing::session_traits traits_for(session_state& session, const routing::query_facts_ptr& facts,
                                   std::string_view sql, const routing::query_facts_ptr& prepared,
                                   bool is_extended)
{
    auto& work = session.work();
    auto& worker = session.worker();
    auto traits = session.record.tracker.traits();
    traits.session_pinned = traits.session_pinned || !session.record.settings.is_certain() ||
                            session.checkout.is_exclusive ||
                            has_unknown_state_on_former_primary(session) ||
                            (has_unknown_primary_state(session.checkout, session.effects) &&
                             (work.request.has_checked_state || !may_check_primary(session)));
    const auto& settings = *session.client.settings;
    traits.password_unknown = session.checkout.is_exclusive;
    traits.in_pipeline = is_extended && work.request.is_pipeline &&
                         settings.pin_unknown_functions != config::unknown_function_policy::trust;
    traits.prepared = prepared.get();
    traits.catalog = catalog_of(session, facts, prepared);
    // Statements that are routed together run on one node, perhaps with one snapshot, so it must
    // have replayed what any of them needs.
    if (session.causal.is_on())
        work.request.needed_ticket =
            std::max(work.request.needed_ticket,
                     ticket_needed_by(session, *facts, prepared, traits.catalog));
    traits.is_not_replayed = !choose_read_node(session);
    traits.balanced_node = work.request.read_node;
    traits.is_remembered_write = !session.cluster().remembered_writes.is_empty() &&
                                 is_remembered_write(session.client, session.record, sql);
    if (session.client.rules()->parameters().disable_load_balance_on_write ==
        config::write_effect::dml_adaptive_global) {
        traits.table_clock = &session.cluster().tables;
        traits.database = session.client.database();
        traits.now = worker.loop.now();
    }
    if (traits.in_transaction) {
        add_transaction_traits(session, sql, is_extended, traits);
        add_standby_traits(session, facts, sql, traits);
    }
    return traits;
}

/// Returns true for a single SELECT that only reads, and whose text calls no user code.
bool is_visible_read(const routing::query_facts& facts)
{
    return !facts.is_multi() && !facts.runs_hidden_code &&
           facts.first().kind == statement_kind::select && facts.first().is_read;
}

/// Any role may set these, their values name no object that must exist, and recovery does not
/// restrict them.
bool is_accepted_everywhere(std::string_view name)
{
    constexpr auto names = std::to_array<std::string_view>({"application_name",
                                                            "bytea_output",
                                                            "client_encoding",
                                                            "client_min_messages",
                                                            "datestyle",
                                                            "extra_float_digits",
                                                            "idle_in_transaction_session_timeout",
                                                            "intervalstyle",
                                                            "jit",
                                                            "lock_timeout",
                                                            "max_parallel_workers_per_gather",
                                                            "plan_cache_mode",
                                                            "random_page_cost",
                                                            "row_security",
                                                            "search_path",
                                                            "standard_conforming_strings",
                                                            "statement_timeout",
                                                            "synchronous_commit",
                                                            "timezone",
                                                            "work_mem"});
    static_assert(std::ranges::is_sorted(names));
    return std::ranges::binary_search(names, name);
}

/// Returns true for a SET that has the same outcome on any server.
bool is_setup_statement(const routing::statement_facts& set)
{
    if (set.change != routing::setting_change::set || set.is_from_current || set.effects_unknown)
        return false;
    if (set.kind == statement_kind::set) return is_accepted_everywhere(set.name);
    // SET SESSION CHARACTERISTICS. A standby's report of the access mode would not reach the
    // client.
    return set.kind == statement_kind::set_transaction &&
           set.begin_isolation == routing::isolation::read_committed && !set.begin_read_only &&
           !set.begin_read_write;
}

/// The same for a SELECT of set_config().
bool is_setup_call(session_state& session, const sole_statement& call)
{
    const auto is_accepted = [&](const routing::assignment& each) {
        return each.change == routing::setting_change::set && is_accepted_everywhere(each.name) &&
               each.name != "application_name" &&  // see on_application_name()
               session.record.settings.can_record(each.sql);
    };
    const auto& rules = *session.client.rules();
    return std::ranges::all_of(call.assignments, is_accepted) &&
           !call.facts->matches_query_pattern && rules.is_read_by_text(*call.facts) &&
           rules.may_balance_after(call.facts->first()) &&
           possible_effects(session, call.facts, false).state ==
               routing::statement_effects::recorded_settings;
}

/// Returns true if the request consists of such statements, and the session can record them.
bool is_setup_request(session_state& session, const request_framing& framing)
{
    const auto& settings = session.record.settings;
    const auto input = session.client.unread();
    if (const auto sole = sole_statement_of(input, session.work(), framing)) {
        if (!sole->assignments.empty()) return is_setup_call(session, *sole);
        return is_setup_statement(sole->facts->first()) && settings.can_record(sole->sql);
    }
    const auto& batch = session.work().request.facts;
    if (framing.type != request_framing::kind::query || !framing.is_whole || !framing.has_end ||
        !batch || batch->statements.size() > routing::assignment_count_max ||
        !std::ranges::all_of(batch->statements, is_setup_statement))
        return false;
    const auto sql = whole_query_text(input);
    return sql && settings.can_record(*sql);
}

}  // namespace

const routing::catalog_facts* catalog_of(session_state& session,
                                         const routing::query_facts_ptr& facts,
                                         const routing::query_facts_ptr& prepared)
{
    if (!is_balancing_query(session.checkout, *facts)) return nullptr;
    const auto kind = facts->first().kind;
    const bool is_name =
        kind == routing::statement_kind::execute || kind == routing::statement_kind::deallocate;
    if (is_name && !prepared) return nullptr;
    const auto& content = routing::content_of(is_name ? prepared : facts);
    if (!content || !session.client.pool) return nullptr;
    return facts_of(session, content);
}

routing::decision decide_route(session_state& session, const routing::query_facts_ptr& facts,
                               std::string_view sql, bool is_extended)
{
    const auto prepared =
        facts->names_statements ? prepared_facts(session.record, *facts) : nullptr;
    // DEALLOCATE is answered locally: only the session knows all of its prepared statements, while
    // each server has just those that it needed.
    const bool is_deallocate = prepared && !is_extended && !facts->is_multi() &&
                               facts->first().kind == routing::statement_kind::deallocate;
    if (is_deallocate) return {target::local, routing::reason::local_command};
    const auto traits = traits_for(session, facts, sql, prepared, is_extended);
    session.work().request.plain_read =
        routing::is_read_without_code(*facts, traits.catalog) ? facts.get() : nullptr;
    const auto decided =
        routing::decide(*facts, traits, *session.cluster().view, *session.client.rules());
    if (decided.reason == reason::not_replayed)
        session.work().request.may_wait_for_replay = waits_for_replay(session);
    // A check inside the transaction would not end a pin for DO, but those of the next ones can
    // precede their BEGIN.
    if (decided.reason == reason::session_pinned && session.has_deferred_check() &&
        traits.in_transaction && !traits.transaction_written && is_visible_read(*facts) &&
        session.cluster().view->nodes.size() > 1)
        session.deferral->abandon();
    if (!traits.catalog && !session.work().request.question) {
        const auto& content = routing::content_of(prepared ? prepared : facts);
        if (decided.reason == reason::catalog_unknown || lacks_facts(session, content))
            session.work().request.question = content;
        else if (session.client.settings->load_balance_driver_transactions)
            ask_for_altered(session, *facts);
    }
    return decided;
}

request_route resolve(session_state& session, routing::decision decision)
{
    auto& work = session.work();
    auto& checkout = session.checkout;
    request_route route{.node = checkout.main_node(), .choice = decision};
    if (checkout.is_exclusive && route.choice.target == target::balanced)
        route.choice.target = target::primary;
    if (route.choice.target != target::balanced) return route;
    if (!can_serve_reads(session.cluster(), checkout, work.request.read_node) &&
        !choose_read_node(session))
        return {.node = route.node, .choice = {target::primary, reason::not_replayed}};
    if (can_serve_reads(session.cluster(), checkout, work.request.read_node))
        route.node = work.request.read_node;
    if (route.node == checkout.main_node()) route.choice.target = target::primary;
    return route;
}

bool wants_primary_checked(session_state& session, const request_route& route)
{
    if (!has_unknown_primary_state(session.checkout, session.effects) ||
        !may_check_primary(session) || session.record.tracker.is_pinned_for_certain()) {
        return false;
    }
    // A rollback could restore state that the check has found to be gone.
    if (session.transaction.status() != 'I' && session.record.tracker.has_known_state())
        return false;
    // The check takes the snapshot, which must not precede these statements.
    const auto precedes_snapshot = [](const request_message& item) {
        return item.facts() && must_precede_snapshot(item.facts()->first());
    };
    if (session.transaction.status() != 'I' &&
        session.work().request.has_message(precedes_snapshot))
        return false;
    if (route.choice.target == target::balanced) return route.node != session.checkout.main_node();
    const auto& facts = session.work().request.facts;
    const bool is_read = facts && is_visible_read(*facts);
    const bool has_others = session.cluster().view->nodes.size() > 1;
    if (session.cluster().cache) return is_read && !session.writes.may_exist();
    return is_read && session.transaction.status() == 'I' && has_others &&
           route.choice.reason == reason::session_pinned;
}

bool has_standby_to_check(const transaction& transaction, const checkout& checkout)
{
    // After a failover, the connection to the old primary does not count as a standby's here.
    return !transaction.is_open() && !checkout.is_exclusive &&
           std::ranges::any_of(checkout.connections, [](const auto& server) {
               return server->residue.has_unknown_standby_state();
           });
}

bool must_check_state(session_state& session, const request_route& route)
{
    if (!session.effects.may_have_unknown_state() || session.work().request.has_checked_state ||
        session.checkout.is_exclusive)
        return false;
    return has_standby_to_check(session.transaction, session.checkout) ||
           wants_primary_checked(session, route);
}

bool must_wait(session_state& session, const request_route& route)
{
    if (must_check_state(session, route) || must_review_node(session)) return true;
    return !session.work().request.has_waited &&
           (session.work().request.question || (route.choice.reason == reason::not_replayed &&
                                                session.work().request.may_wait_for_replay));
}

bool must_answer_locally(const session_work& work, const request_route& route)
{
    return work.request.facts &&
           work.request.facts->first().kind == routing::statement_kind::explain_route &&
           route.choice.target != routing::target::local;
}

bool is_still_failed(const transaction& transaction, const session_work& work)
{
    if (transaction.status() != 'E' ||
        (transaction.is_in_request() && work.progress.may_end_failed_state))
        return false;
    const auto* const execute = work.request.find('E');
    return !execute || execute == &work.request.items.back();
}

int node_of_cursor(const checkout& checkout, const session_work& work,
                   const routing::query_facts& facts)
{
    int node = -1;
    for (const auto& each : facts.statements) {
        const bool uses_cursor = (each.kind == statement_kind::cursor && !each.name.empty()) ||
                                 each.kind == statement_kind::declare_cursor;
        const auto* const opened =
            uses_cursor ? work.portals.find(significant_part(each.name)) : nullptr;
        const bool is_on_standby = opened && opened->node != checkout.main_node();
        if (!is_on_standby || (node >= 0 && opened->node != node)) return -1;
        node = opened->node;
    }
    return node;
}

std::vector<std::string> explain_route(session_state& session)
{
    const auto& command = session.work().request.facts->first();
    if (!command.inner) return {};
    const auto prepared = prepared_facts(session.record, *command.inner);
    const auto traits = traits_for(session, command.inner, command.value, prepared, false);
    const auto route = resolve(session, decide_route(session, command.inner, command.value, false));
    const auto verdicts =
        routing::explain(*command.inner, traits, *session.cluster().view, *session.client.rules());
    const bool has_node = route.choice.target != target::local;
    auto lines = routing::lines_of(route.choice, has_node ? route.node : -1, verdicts);
    const bool is_on_primary = route.choice.target != target::balanced;
    for (auto& each : routing::lines_of(possible_effects(session, command.inner, is_on_primary)))
        lines.push_back(std::move(each));
    if (is_on_primary && route.choice.reason == reason::read_balanced)
        lines.emplace_back("Load balancing: the primary was chosen; see backend_weight and the "
                           "redirect preference lists");
    if (traits.password_unknown && route.choice.reason != reason::password_unknown)
        lines.push_back(fmt::format("Pooling: {}", routing::text_of(reason::password_unknown)));
    return lines;
}

int fallback_standby(session_state& session)
{
    if (session.transaction.status() != 'I' || session.checkout.is_exclusive ||
        has_unknown_state_on_former_primary(session))
        return -1;
    for (const auto& node : session.cluster().view->nodes) {
        const bool may_serve = node.id != session.cluster().view->primary &&
                               can_serve_reads(session.cluster(), session.checkout, node.id) &&
                               !node.is_closed && !session.client.rules()->is_late(node);
        if (may_serve && has_needed_commits(session, node.id)) return node.id;
    }
    return -1;
}

bool reroute_to_standby(session_state& session, request_route& route)
{
    const int spare = fallback_standby(session);
    if (spare < 0) return false;
    route = resolve(session, {routing::target::balanced, routing::reason::read_balanced});
    if (route.node < 0 || route.node == session.checkout.main_node() ||
        !has_needed_commits(session, route.node))
        route.node = session.work().request.read_node = spare;
    route.choice.target = routing::target::balanced;
    return true;
}

bool is_route_outdated(const session_state& session, const request_route& route,
                       const server_connection& server)
{
    const auto& view = *session.client.cluster().view;
    const int node = server.node();
    const bool is_free = session.transaction.status() == 'I' && !session.checkout.is_exclusive &&
                         !session.client.is_replication &&
                         route.choice.reason != routing::reason::portal_place;
    if (!is_free || node == view.primary) return false;
    if (!view.is_valid(node) || node == view.leaving) return true;
    return route.choice.target == routing::target::primary &&
           !is_read_for_any_standby(route.choice.reason);
}

request_route route_query(session_state& session, std::string_view sql)
{
    const auto& facts = session.work().request.facts;
    if (facts->is_plain_read) return resolve(session, decide_route(session, facts, sql, false));
    const auto& first = facts->first();
    if (first.kind == routing::statement_kind::explain_route && first.inner) {
        // pgtorii answers EXPLAIN (ROUTE) itself, but waits for the catalog as the inner statement
        // would.
        const auto inner = resolve(session, decide_route(session, first.inner, first.value, false));
        if (must_wait(session, inner)) return inner;
    }
    if (const int node = node_of_cursor(session.checkout, session.work(), *facts);
        node >= 0 && !is_still_failed(session.transaction, session.work()))
        return {.node = node, .choice = {target::primary, routing::reason::portal_place}};
    return resolve(session, decide_route(session, facts, sql, false));
}

routing::reason bind_route_reason(session_state& session, const request_message& bind, bool has_end)
{
    using enum routing::reason;
    const auto& client = session.client;
    if (session.record.tracker.is_repeatable_read()) return read_balanced;  // one server has it all
    if (session.transaction.status() != 'I')
        return may_have_time_parameter(client, bind) ? transaction_time : read_balanced;
    // One server runs all statements that arrive together.
    if (has_end && !(session.transaction.is_in_request() && session.work().progress.has_executed))
        return read_balanced;
    if (!has_end && !client.settings->load_balance_read_write_transactions)
        return client.settings->load_balance_driver_transactions ? transaction_may_write
                                                                 : transaction_batched;
    const auto& facts = bind.facts();
    const auto prepared = prepared_facts(session.record, *facts);
    routing::session_traits traits;
    traits.prepared = prepared.get();
    if (client.pool)
        traits.catalog = facts_of(session, routing::content_of(prepared ? prepared : facts));
    traits.has_time_literal = routing::may_have_time_literal(bind.statement->text) ||
                              may_have_time_parameter(client, bind);
    return routing::reads_transaction_time(*facts, traits) ? transaction_time : read_balanced;
}

void route_setup(session_state& session, const request_framing& framing, request_route& route)
{
    const auto& client = session.client;
    const auto& rules = *client.rules();
    if (route.choice.target != target::primary || !is_setup_request(session, framing)) return;
    // With `always`, a SET keeps all later reads on the primary.
    const bool may_leave_primary =
        rules.is_balancing() &&
        rules.parameters().disable_load_balance_on_write != config::write_effect::always &&
        !session.checkout.is_exclusive && !session.record.tracker.is_pinned() &&
        !session.effects.may_have_unknown_state();
    const int node = may_leave_primary ? standby_for_setup(session) : -1;
    if (node == session.checkout.main_node() ||
        !can_serve_reads(session.cluster(), session.checkout, node) ||
        rules.is_late(session.cluster().view->at(node)))
        return;
    route = {.node = node, .choice = {routing::target::balanced, routing::reason::read_balanced}};
}

}  // namespace pgtorii::core
