#include "core/session/checkout/check_out.hpp"

#include "core/session/checkout/custom_setting_names.hpp"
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
bool must_retire(const client& client, const checkout& checkout, const server_link& link)
{
    if (client.cluster().links.is_outdated(link)) return true;
    if (link.is_too_old(client.settings->server_lifetime, client.home.loop.now())) return true;
    const auto limit = static_cast<std::uint64_t>(client.settings->child_max_connections);
    return limit > 0 &&
           (checkout.shares_connections() ? link.sharer_count : link.lease_count) >= limit;
}

/// Returns true if all of the session's state is recorded, so that its connections can be released.
bool may_share(const session_state& session)
{
    auto& checkout = session.checkout;
    return checkout.shares_connections() && !checkout.has_extra_slot() && !checkout.links.empty() &&
           session.transaction.status() == 'I' && !session.transaction.is_in_request() &&
           !has_unmovable_state(session) && !session.pinning.is_pinned() &&
           !session.stream.drops_until_sync() && !session.record.settings.has_uncommitted() &&
           session.client.settings->connection_cache &&
           !is_template_database(session.client.database());
}

bool is_quiet(const server_link& link)
{
    return link.is_at_rest() && !link.transport.is_readable() && link.unconfirmed_names.is_empty();
}

/// Reads the outstanding replies on a connection whose client has left during a request.
task<> drain(session_state& session, server_link& link)
{
    auto& work = session.work();
    auto& client = session.client;
    // A partly sent message cannot be completed. A missing Sync must not be added, because it would
    // commit work that the client never asked to commit. Closing the connection rolls that work
    // back.
    bool can_continue = link.transport.is_open() && session.stream.streaming_bytes() == 0 &&
                        !link.ledger.awaits_sync();
    work.progress.stop_sending();
    bool has_ended_copy = false;
    const auto is_drained = [&link] {
        return link.ledger.is_idle() && link.cancels_under_way == 0;
    };
    const auto has_ended = [&] {
        if (!can_continue || is_drained() || client.is_ending) return true;
        can_continue = !client.is_timed_out();
        while (can_continue) {
            // The CopyInResponse may arrive after the client has left.
            if (link.ledger.is_copying_in() && !std::exchange(has_ended_copy, true)) {
                // If the client has ended the COPY, only a Flush reveals that its Sync is missing.
                session.home().replies.copy_fail("client disconnected").flush();
                link.ledger.copy_ended();
                send_buffered(session.home(), link);
            }
            can_continue = pump_internal(session, link) && !link.ledger.awaits_sync();
            // With a direct connection, the server would notice the disconnect at its next write.
            if (work.drained_bytes > drained_bytes_max && link.cancels_under_way == 0) {
                work.drained_bytes = 0;
                session.checkout.cancel(link);
            }
            if (!link.ledger.is_copying_in() || has_ended_copy) break;
        }
        return !can_continue || is_drained();
    };
    co_await client.wait_until(has_ended, {.ends_at = interruption::termination});
    if (!can_continue || !link.ledger.is_idle()) link.residue.add(residue::broken);
}

/// Returns true if a session that has only used standbys leaves its connection to the primary as it
/// got it.
bool is_unused(const client& client, const server_link& link)
{
    const auto has_name = [&link](const auto& at_login) {
        return at_login.first == "application_name" && at_login.second == link.application_name;
    };
    return client.settings->load_balance_driver_transactions && link.is_fresh() &&
           link.is_at_rest() && !link.residue.has(residue::client_requests) &&
           std::ranges::any_of(link.parameters, has_name);
}

/// Runs the reset queries. Returns false if one fails or times out.
task<bool> reset(session_state& session, server_link& link)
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
        if (is_abort && link.status == 'I') continue;
        log_node_statement(client, session.work(), link, {}, statement);
        session.cluster().counters.count(link.node(), routing::statement_class::other);
        const auto result = co_await run_internal(session, link, statement);
        is_clean = result && !client.is_timed_out();
        if (is_clean) continue;
        if (!client.is_ending) {
            client.log(config::message_level::warning,
                       fmt::format("reset query \"{}\" failed on server {}: the connection is "
                                   "closed instead of being reused",
                                   statement, link.node()),
                       session.work().internal.error_message());
        }
        break;
    }
    // The names of custom settings survive every reset query.
    if (is_clean) co_await discover_custom_settings(session, link);
    co_return is_clean;
}

}  // namespace

bool is_exchangeable(const session_state& session, const server_link& link)
{
    return session.transaction.status() == 'I' && link.ledger.is_idle() &&
           !session.pinning.is_pinned() && !must_keep_connection(session, link);
}

bool must_close_connection(const session_state& session, const server_link& link)
{
    const bool is_closed =
        session.checkout.rejects_connections(link.node()) && !session.is_main(link);
    const auto& view = *session.cluster().view;
    if (view.is_current(link.node(), link.node_generation))
        return is_closed && is_exchangeable(session, link);
    // A standby's old address is no longer monitored, so its connection is treated as lost.
    const bool is_idle_standby = view.primary >= 0 && link.node() != view.primary &&
                                 link.node() != session.pinning.state_node() &&
                                 !session.checkout.is_exclusive &&
                                 session.transaction.status() == 'I' && link.ledger.is_idle();
    return is_idle_standby || is_exchangeable(session, link);
}

bool has_connection_to_close(const session_state& session)
{
    return std::ranges::any_of(session.checkout.links, [&session](const auto& link) {
        return must_close_connection(session, *link);
    });
}

void release_idle_connections(session_state& session)
{
    auto& checkout = session.checkout;
    if (checkout.links.empty() && checkout.has_slot() && checkout.shares_connections() &&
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
    for (auto& link : checkout.links) {
        const auto next = link->residue.after_transaction();
        // After a failed COPY, only another reply shows whether a ReadyForQuery is still due.
        if (link->ledger.may_owe_more() && link->ledger.is_idle() && next != disposal::keep)
            [[unlikely]]
            send_internal_query(session.home(), *link, "");
        if (next == disposal::keep || !is_quiet(*link)) return;
        if (next == disposal::close || must_retire(session.client, checkout, *link)) {
            drop_connection(session, *link);
            return release_idle_connections(session);
        }
        if (link->statements.size() > statement_count_max) {
            send_internal_query(session.home(), *link, "DEALLOCATE ALL");
            link->statements.clear();
            return;  // the release is retried after the reply
        }
    }
    const bool are_plans_private = session.effects.take_private_plans();
    for (auto& link : checkout.links) {
        link->last_holder = session.client.identity();
        link->returned_at = session.now();
        if (are_plans_private) link->residue.add(residue::private_plans);
        if (!link->watches_catalog()) [[unlikely]]
            link->watch_catalog(session.client.catalog());
        link->leave_session();
    }
    checkout.release_connections();
}

task<> release_after_internal_replies(session_state& session)
{
    for (std::size_t i = 0; may_share(session) && i < session.checkout.links.size(); ++i) {
        auto& link = *session.checkout.links[i];
        if (link.ledger.is_idle() || link.ledger.owes_client_results()) continue;
        const scoped_timeout timeout{session.client, reset_timeout};
        co_await drain(session, link);
    }
    release_idle_connections(session);
}

task<> reset_and_release_connections(session_state& session)
{
    auto& checkout = session.checkout;
    auto& client = session.client;
    auto& loop = session.home().loop;
    for (std::size_t i = 0; i < checkout.links.size();) {
        auto& link = *checkout.links[i];
        const bool is_read_running =
            !link.ledger.is_idle() && session.record.tracker.unit_is_read();
        scoped_timeout timeout{client};
        if (is_read_running) {
            // The rows of a read are no longer needed. A write runs to completion, as on a direct
            // connection.
            checkout.cancel(link);
            timeout.start(reset_timeout);
        }
        co_await drain(session, link);
        // A busy server does not notice a closed connection, and would commit.
        if (client.is_stopped && !checkout.is_dead(link)) {
            if (link.cancels_under_way == 0) checkout.cancel(link);
            co_await checkout.wait_for_cancels(link);
        }
        if (!link.ledger.is_idle()) session.writes.abandon(link);
        timeout.stop();
        const bool is_wanted =
            client.settings->connection_cache && !is_template_database(client.database());
        bool is_clean = is_wanted && link.residue.can_be_reset() &&
                        !must_retire(client, checkout, link) && !client.is_ending &&
                        link.transport.is_open();
        if (is_clean && !is_unused(client, link)) is_clean = co_await reset(session, link);
        if (!is_clean || !link.is_at_rest()) {
            ++i;
            continue;
        }
        link.note_discard_all();
        link.transaction_settings = 0;
        auto clean = std::move(checkout.links[i]);
        checkout.links.erase(checkout.links.begin() + static_cast<std::ptrdiff_t>(i));
        session.cluster().links.put(std::move(clean), loop.now());
    }
    checkout.close();
}

}  // namespace pgtorii::core
