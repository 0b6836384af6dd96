#include "core/session/checkout/check_out.hpp"

#include "core/session/checkout/lasting_state.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/replies.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// The longest time for reset queries at the end of a session.
constexpr std::chrono::seconds reset_timeout{10};

/// After the client has disconnected, this many reply bytes are discarded before its statement is
/// canceled.
constexpr std::size_t drained_bytes_max = 256 * 1024;

/// Returns true if the connection must not be reused: a reload has outdated it, or it has reached
/// server_lifetime or child_max_connections. In Pgpool-II the latter ends a child process and its
/// connections, which keeps backends from growing forever.
bool must_retire(const client& client, const checkout& checkout, const server_connection& server)
{
    if (client.cluster().links.is_outdated(server)) return true;
    if (server.is_too_old(client.settings->server_lifetime, client.worker.loop.now())) return true;
    const auto limit = static_cast<std::uint64_t>(client.settings->child_max_connections);
    return limit > 0 &&
           (checkout.shares_connections() ? server.sharer_count : server.lease_count) >= limit;
}

/// Returns true if all of the session's state is recorded, so that its connections can be released.
bool may_share(const session_state& session)
{
    auto& checkout = session.checkout;
    return checkout.shares_connections() && !checkout.has_extra_slot() &&
           !checkout.connections.empty() && session.transaction.status() == 'I' &&
           !session.transaction.is_in_request() && !has_unmovable_state(session) &&
           !session.pinning.is_pinned() && !session.stream.drops_until_sync() &&
           !session.record.settings.has_uncommitted() &&
           session.client.settings->connection_cache &&
           !is_template_database(session.client.database());
}

bool is_quiet(const server_connection& server)
{
    return server.is_at_rest() && !server.transport.is_readable() &&
           server.unconfirmed_names.is_empty();
}

/// Reads the outstanding replies on a connection whose client has left during a request.
task<> drain(session_state& session, server_connection& server)
{
    auto& work = session.work();
    auto& client = session.client;
    // A partly sent message cannot be completed. A missing Sync must not be added, because it would
    // commit work that the client never asked to commit. Closing the connection rolls that work
    // back.
    bool can_continue = server.transport.is_open() && session.stream.streaming_bytes() == 0 &&
                        !server.ledger.awaits_sync();
    work.progress.stop_sending();
    bool has_ended_copy = false;
    const auto is_drained = [&server] {
        return server.ledger.is_idle() && server.cancels_under_way == 0;
    };
    const auto has_ended = [&] {
        if (!can_continue || is_drained() || client.is_ending) return true;
        can_continue = !client.is_timed_out();
        while (can_continue) {
            // The CopyInResponse may arrive after the client has left.
            if (server.ledger.is_copying_in() && !std::exchange(has_ended_copy, true)) {
                // If the client has ended the COPY, only a Flush reveals that its Sync is missing.
                session.worker().replies.copy_fail("client disconnected").flush();
                server.ledger.copy_ended();
                send_buffered(session.worker(), server);
            }
            can_continue = pump_internal(session, server) && !server.ledger.awaits_sync();
            // With a direct connection, the server would notice the disconnect at its next write.
            if (work.drained_bytes > drained_bytes_max && server.cancels_under_way == 0) {
                work.drained_bytes = 0;
                session.checkout.cancel(server);
            }
            if (!server.ledger.is_copying_in() || has_ended_copy) break;
        }
        return !can_continue || is_drained();
    };
    co_await client.wait_until(has_ended, {.ends_at = interruption::termination});
    if (!can_continue || !server.ledger.is_idle()) server.residue.add(residue::broken);
}

/// Returns true if a session that has only used standbys leaves its connection to the primary as it
/// got it.
bool is_unused(const client& client, const server_connection& server)
{
    const auto has_name = [&server](const auto& at_login) {
        return at_login.first == "application_name" && at_login.second == server.application_name;
    };
    return client.settings->load_balance_driver_transactions && server.is_fresh() &&
           server.is_at_rest() && !server.residue.has(residue::client_requests) &&
           std::ranges::any_of(server.parameters, has_name);
}

/// Runs the reset queries. Returns false if one fails or times out, or state outlasts them.
task<bool> reset(session_state& session, server_connection& server)
{
    auto& client = session.client;
    const scoped_timeout timeout{client, reset_timeout};
    auto statements = client.settings->reset_query_list.items;
    // Shared connections rely on their recorded state, so they must be clean whatever
    // reset_query_list contains.
    if (session.checkout.shares_connections() &&
        (statements.empty() || statements.back() != "DISCARD ALL"))
        statements.emplace_back("DISCARD ALL");
    bool is_clean = true;
    for (const auto& statement : statements) {
        const bool is_abort = statement == "ABORT" || statement == "abort";
        if (is_abort && server.status == 'I') continue;
        log_node_statement(client, session.work(), server, {}, statement);
        session.cluster().counters.count(server.node(), routing::statement_class::other);
        const auto result = co_await run_internal(session, server, statement);
        is_clean = result && !client.is_timed_out();
        if (is_clean) continue;
        if (!client.is_ending) {
            client.log(config::message_level::warning,
                       fmt::format("reset query \"{}\" failed on server {}: the connection is "
                                   "closed instead of being reused",
                                   statement, server.node()),
                       session.work().internal.error_message());
        }
        break;
    }
    if (!is_clean) co_return false;
    co_await discover_lasting_state(session, server);
    co_return server.residue.can_be_reset();
}

}  // namespace

bool is_exchangeable(const session_state& session, const server_connection& server)
{
    return session.transaction.status() == 'I' && server.ledger.is_idle() &&
           !session.pinning.is_pinned() && !must_keep_connection(session, server);
}

bool must_close_connection(const session_state& session, const server_connection& server)
{
    const bool is_closed =
        session.checkout.rejects_connections(server.node()) && !session.is_main(server);
    const auto& view = *session.cluster().view;
    if (view.is_current(server.node(), server.node_generation))
        return is_closed && is_exchangeable(session, server);
    // The new server of a defined name may lack what a session has written on the old one.
    if (session.client.is_defined() && !session.checkout.shares_connections()) return false;
    // A standby's old address is no longer monitored, so its connection is treated as lost.
    const bool is_idle_standby = view.primary >= 0 && server.node() != view.primary &&
                                 server.node() != session.pinning.state_node() &&
                                 !session.checkout.is_exclusive &&
                                 session.transaction.status() == 'I' && server.ledger.is_idle();
    return is_idle_standby || is_exchangeable(session, server);
}

bool has_connection_to_close(const session_state& session)
{
    return std::ranges::any_of(session.checkout.connections, [&session](const auto& server) {
        return must_close_connection(session, *server);
    });
}

void release_idle_connections(session_state& session)
{
    auto& checkout = session.checkout;
    if (checkout.connections.empty() && checkout.has_slot() && checkout.shares_connections() &&
        session.transaction.status() == 'I' && !session.transaction.is_in_request()) {
        // The session has no connection, so any state that it was pinned for is gone.
        session.pinning.unpin();
        checkout.release_pool_slots();
        return;
    }
    checkout.release_unused_pool_slots();
    // A connection's prepared statements are deallocated when they exceed this number.
    constexpr std::size_t statement_count_max = 500;
    if (!may_share(session)) return;
    for (auto& server : checkout.connections) {
        const auto next = server->residue.after_transaction();
        // After a failed COPY, only another reply shows whether a ReadyForQuery is still due.
        if (server->ledger.may_owe_more() && server->ledger.is_idle() && next != disposal::keep)
            [[unlikely]]
            send_internal_query(session.worker(), *server, "");
        if (next == disposal::keep || !is_quiet(*server)) return;
        if (next == disposal::close || must_retire(session.client, checkout, *server)) {
            drop_connection(session, *server);
            return release_idle_connections(session);
        }
        if (server->statements.size() > statement_count_max) {
            send_internal_query(session.worker(), *server, "DEALLOCATE ALL");
            server->statements.clear();
            return;  // the release is retried after the reply
        }
    }
    const bool are_plans_private = session.effects.take_private_plans();
    for (auto& server : checkout.connections) {
        server->last_holder = session.client.identity();
        server->returned_at = session.now();
        if (are_plans_private) server->residue.add(residue::private_plans);
        if (!server->watches_catalog()) [[unlikely]]
            server->watch_catalog(session.client.catalog());
        server->leave_session();
    }
    checkout.release_connections();
}

task<> release_after_internal_replies(session_state& session)
{
    for (std::size_t i = 0; may_share(session) && i < session.checkout.connections.size(); ++i) {
        auto& server = *session.checkout.connections[i];
        if (server.ledger.is_idle() || server.ledger.owes_client_results()) continue;
        const scoped_timeout timeout{session.client, reset_timeout};
        co_await drain(session, server);
    }
    release_idle_connections(session);
}

task<> reset_and_release_connections(session_state& session)
{
    auto& checkout = session.checkout;
    auto& client = session.client;
    auto& loop = session.worker().loop;
    for (std::size_t i = 0; i < checkout.connections.size();) {
        auto& server = *checkout.connections[i];
        const bool is_read_running =
            !server.ledger.is_idle() && session.record.tracker.request_is_read();
        scoped_timeout timeout{client};
        if (is_read_running) {
            // The rows of a read are no longer needed. A write runs to completion, as on a direct
            // connection.
            checkout.cancel(server);
            timeout.start(reset_timeout);
        }
        co_await drain(session, server);
        // A busy server does not notice a closed connection, and would commit.
        if (client.is_stopped && !checkout.is_dead(server)) {
            if (server.cancels_under_way == 0) checkout.cancel(server);
            co_await checkout.wait_for_cancels(server);
        }
        if (!server.ledger.is_idle()) session.writes.abandon(server);
        timeout.stop();
        const bool is_wanted =
            client.settings->connection_cache && !is_template_database(client.database());
        bool is_clean = is_wanted && server.residue.can_be_reset() &&
                        !must_retire(client, checkout, server) && !client.is_ending &&
                        server.transport.is_open();
        if (is_clean && !is_unused(client, server)) is_clean = co_await reset(session, server);
        if (!is_clean || !server.is_at_rest()) {
            ++i;
            continue;
        }
        server.note_discard_all();
        server.transaction_settings = 0;
        auto clean = std::move(checkout.connections[i]);
        checkout.connections.erase(checkout.connections.begin() + static_cast<std::ptrdiff_t>(i));
        session.cluster().links.put(std::move(clean), loop.now());
    }
    checkout.close();
}

}  // namespace pgtorii::core
