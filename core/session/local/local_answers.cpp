#include "core/session/local/local_answers.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/failure/refused_statement.hpp"
#include "core/session/local/cacheable_read.hpp"
#include "core/session/local/local.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/route/router.hpp"
#include "core/session/worker/session_census.hpp"

namespace pgtorii::core {

using routing::statement_kind;
using routing::target;
using runtime::task;

namespace {

/// Runs a command in the admin module. PGPOOL SET takes effect from the next statement on, even if
/// the transaction is rolled back.
std::optional<protocol::pg_error> run_admin_command(client& client, const checkout& checkout,
                                                    const session_work& work,
                                                    protocol::message_buffer& out,
                                                    const census* snapshot)
{
    auto& home = client.home;
    const auto& statement = work.request.facts->first();
    const bool is_change = statement.kind == statement_kind::pgpool_set ||
                           statement.kind == statement_kind::pgpool_reset;
    if (is_change && !client.changed) client.changed = std::make_unique<own_settings>();
    config::session_changes none;
    const local_commands::question request{
        .statement = statement,
        .settings = *client.settings,
        .configured = *home.settings,
        .changes = client.changed ? client.changed->changes : none,
        .view = client.cluster().view,
        .balanced_node = checkout.balanced_node,
        .everybody = snapshot,
        .cache = client.cluster().cache,
        .user = client.pool->user,
        .database = client.pool->database,
        .login_user = client.login_user(),
        .is_superuser = client.is_superuser && client.pool->login.can_be_superuser(),
        .reset_queries = [&home] { reset_query_statistics(home.services); }};
    auto refused = home.services.commands.answer(request, out);
    if (!is_change) return refused;
    if (client.changed->changes.empty()) {
        client.changed.reset();
    } else if (!refused) {
        client.changed->refresh(home.settings, true);
    }
    client.refresh_settings();  // new idle limits apply at once
    return refused;
}

/// Waits briefly until the status of all nodes is certain. Scripts stop a server and query its
/// status at once; in Pgpool-II the querying session has detected the failure itself.
task<> wait_for_node_status(client& client)
{
    for (const auto& node : client.cluster().view->nodes) {
        if (node.is_doubtful) client.cluster().request_health_check(node.id);
    }
    co_await client.wait_until([&] { return client.cluster().view->is_settled(); },
                               {.limit = node_status_wait, .watches_view = true});
}

}  // namespace

task<> yield_to_other_sessions(client& client)
{
    constexpr std::uint32_t interrupts = event_end | event_stop | event_finish | event_cancel;
    client.events.yield(0);
    const auto events = co_await client.next_events();
    client.note(events & interrupts);
    client.events.raise(events & ~interrupts);  // for the session's next wait
}

task<command_error> collect_for_command(session_state& session, census& snapshot)
{
    auto& client = session.client;
    auto& home = session.home();
    const auto& services = home.services;
    const auto& command = session.work().request.facts->first();
    if (command.kind == statement_kind::pool_show && !session.cluster().view->is_settled())
        co_await wait_for_node_status(client);
    const auto scope = services.commands.census_for(command);
    if (scope == census_scope::none) co_return std::nullopt;

    const auto wake = [&services, requester = home.loop.index(), id = client.id] {
        services.run_on(requester,
                        [id](session_home& worker) { worker.wake(id, event_session_list); });
    };
    const auto collector = start_census(services, wake, scope);
    co_await client.wait_until([&] { return collector->is_complete(); },
                               {.ends_at = interruption::cancel, .limit = census_wait_limit});
    if (!collector->is_complete()) {
        co_return protocol::pg_error{.sqlstate = "58000",
                                     .message = "could not collect the session list"};
    }
    snapshot = {.sessions = collector->collect(),
                .parked = session.cluster().links.parked_links(),
                .link_count_max = session.cluster().links.link_count_max(),
                .queries = collector->collect_queries()};
    co_return std::nullopt;
}

command_error describe_command(session_state& session, protocol::message_buffer& out)
{
    const auto kind = session.work().request.facts->first().kind;
    if (kind == statement_kind::explain_route) out.row_description({"QUERY PLAN"});
    if (kind != statement_kind::pool_show && kind != statement_kind::pgpool_show)
        return std::nullopt;
    return run_admin_command(session.client, session.checkout, session.work(), out, nullptr);
}

command_error run_local_command(session_state& session, const census& snapshot,
                                protocol::message_buffer& out)
{
    const auto& command = session.work().request.facts->first();
    if (command.kind != statement_kind::explain_route) {
        // Choose the load balance node now, because Pgpool-II shows one from the start of the
        // session.
        if (session.checkout.balanced_node < 0)
            (void)resolve(session, {target::balanced, routing::reason::read_balanced});
        return run_admin_command(session.client, session.checkout, session.work(), out, &snapshot);
    }
    (void)describe_command(session, out);
    auto lines = explain_route(session);
    if (command.inner && session.cluster().cache)
        lines.push_back("Cache: " + explain_caching(session, command.inner, command.value));
    for (const auto& line : lines) out.data_row(std::span<const std::string>{&line, 1});
    out.command_complete("EXPLAIN");
    return std::nullopt;
}

void answer_locally(session_state& session, const request_framing& framing, const census& snapshot)
{
    auto& work = session.work();
    auto& out = session.home().replies;
    if (framing.type == request_framing::kind::query) {
        drop_unnamed_objects(session.record, work);
        if (session.transaction.status() == 'E') {
            session.client.add_error(failed_transaction_error());
        } else if (work.request.facts->first().kind == statement_kind::deallocate) {
            session.record.prepared.remove(work.request.facts->first().name);
            close_everywhere(session.checkout, work.request.facts->first().name);
            out.command_complete("DEALLOCATE");
        } else if (const auto error = run_local_command(session, snapshot, out)) {
            session.client.add_error(*error);
        }
    } else {
        for (const auto& item : work.request.items) {
            if (item.type == 'C') close_locally(session, item);
        }
    }
    send_ready(session);
    session.client.input.consume(framing.bytes);
}

task<request_outcome> answer_command(session_state& session, const request_framing& framing)
{
    census snapshot;
    if (framing.type == request_framing::kind::query && session.transaction.status() != 'E') {
        if (session.work().request.facts->first().destination == routing::destination::local)
            co_await yield_to_other_sessions(session.client);
        if (const auto error = co_await collect_for_command(session, snapshot)) {
            session.client.refuse(*error);
            co_return co_await fail_request(session, framing);
        }
    }
    answer_locally(session, framing, snapshot);
    co_return unless_session_ended(session, request_outcome::answered_locally);
}

}  // namespace pgtorii::core
