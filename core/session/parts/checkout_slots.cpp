#include "core/session/parts/checkout.hpp"

#include "core/base/counted.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <utility>

// Takes, waits for and returns pool slots, which permit holding server connections.

namespace pgtorii::core {

using runtime::task;

namespace {

/// If connections are shared, a client gets a notice after waiting this long.
constexpr std::chrono::seconds long_wait{2};
/// The minimum interval between such notices. In an overloaded pool, a notice for each statement
/// would add to the load.
constexpr std::chrono::seconds long_wait_reminder{60};
constexpr std::chrono::milliseconds reserve_retry_pause{250};

/// The message texts for each kind of connection limit.
struct limit_text {
    reached_slot_limit::kind what;
    std::string_view qualifier;
    std::string_view hint;
};
constexpr limit_text limit_texts[] = {
    {reached_slot_limit::kind::all, "",
     "The connections to a server are limited to num_init_children * max_pool."},
    {reached_slot_limit::kind::pool, " for this user, database and set of startup parameters",
     "The limit is set by num_init_children."},
    {reached_slot_limit::kind::user, " for this user",
     "The limit is set by user_connection_limit_list."},
    {reached_slot_limit::kind::database, " for this database",
     "The limit is set by database_connection_limit_list."},
    {reached_slot_limit::kind::node, " that clients may have",
     "The limit is set by node_connection_limit_list."},
};
constexpr limit_text defined_limit_texts[] = {
    {reached_slot_limit::kind::pool, " for this user and database",
     "The limit is set by pool_size or default_pool_size."},
    {reached_slot_limit::kind::user, " for this user", "The limit is set by max_user_connections."},
    {reached_slot_limit::kind::database, " for this database",
     "The limit is set by max_db_connections."},
};

/// Warns if pinned sessions are the reason for a long wait.
void log_pinned_pool(const client& client, reached_slot_limit limit)
{
    using kind = reached_slot_limit::kind;
    const bool is_pool = limit.what == kind::pool;
    const auto detail = client.cluster().pins.report_shortage(
        is_pool || limit.what == kind::user ? client.user() : "",
        is_pool || limit.what == kind::database ? client.database() : "", limit.count,
        std::chrono::system_clock::now());
    if (detail.empty()) return;
    client.write_log(
        config::message_level::warning,
        {.message = "clients are waiting for server connections held by pinned sessions",
         .detail = detail,
         .hint = "SHOW POOL_PINS lists the sessions."});
}

}  // namespace

/// Updates the recorded state of a pooled connection that the session has just checked out.
void checkout::note_checked_out(server_connection& server)
{
    server.note_leased(cluster_->loop.now());
    server.note_sharer(client_.began);
    bool needs_reset =
        server.notice_catalog_change() && client_.catalog().take_outdated(server.judged_names);
    if (server.last_holder != client_.identity() && server.last_holder != session_key{}) {
        server.previous_holder_left = server.returned_at;
        server.residue.change_client();
        needs_reset |= server.residue.remove(residue::foreign_settings);
    } else if (server.last_holder == client_.identity()) {
        sequences.note_return(server);
    }
    if (needs_reset) [[unlikely]]
        server.settings = session_settings::with_unknown(server.settings);
    // Usually the connection already has the session's settings, and needs no replay.
    if (server.settings_version != server_connection::unknown_version ||
        !record_.settings.is_certain() || server.residue.has(residue::foreign_plans)) {
        return;
    }
    if (session_settings::are_equal(server.settings, record_.settings.link_settings()))
        server.settings_version = record_.settings.version();
}

pool_slot checkout::slot_in(int budget) const
{
    return {&cluster_->links.account_of(*client_.pool, budget), cluster_->loop.index()};
}

void checkout::note_slot(int budget)
{
    always_assert(budget == primary_budget ? !has_primary_slot_ : unused_slot_node_ < 0);
    if (budget == primary_budget)
        has_primary_slot_ = true;
    else
        unused_slot_node_ = static_cast<std::int16_t>(budget);
}

server_connection& checkout::add_connection(std::unique_ptr<server_connection> server)
{
    if (unused_slot_node_ == server->node() && !server->slot)
        server->slot = slot_in(std::exchange(unused_slot_node_, -1));
    if (connections.capacity() == 0) connections = cluster_->idle.borrow_list();
    return *connections.emplace_back(std::move(server));
}

/// Takes a connection and its pool slot that another session of this worker and pool has released.
/// Its socket is still registered with the event loop.
void checkout::adopt_connection(std::unique_ptr<server_connection> server)
{
    if (server->slot.account->server() == primary_budget) {
        server->slot = {};
        note_slot(primary_budget);
    }
    // The session already has a connection to this node if its standby has been promoted.
    if (connection_to(server->node())) [[unlikely]]
        return cluster_->links.put(std::move(server), cluster_->loop.now());
    if (!server->may_serve(client_.identity())) [[unlikely]] {
        // Close the connection, and keep its pool slot for the one that replaces it.
        if (const auto slot = std::exchange(server->slot, {})) {
            return_standby_slot();
            note_slot(slot.account->server());
        }
        return;
    }
    server->transport.watch_for(client_.events, event_server_in, event_server_out);
    note_checked_out(add_connection(std::move(server)));
}

bool checkout::take_idle(int budget)
{
    auto& idle = cluster_->idle;
    // The connection reserved for currval() is held during reads on a standby too, or it could be
    // lost meanwhile.
    if (sequences.has_reservation() && !has_primary_slot_ && transaction_.status() == 'I') {
        if (auto kept = sequences.take_reserved()) adopt_connection(std::move(kept));
        if (has_primary_slot_ && budget == primary_budget) return true;
    }
    std::unique_ptr<server_connection> found;
    if (prefers_last_connections_) [[unlikely]]
        found = idle.take_last_of(*client_.pool, budget, client_.identity());
    if (!found)
        found = idle.take(*client_.pool, budget,
                          {.settings = record_.settings.link_settings(),
                           .application_name = client_.application_name(),
                           .known = record_.custom_names});
    if (!found) return false;
    adopt_connection(std::move(found));
    return true;
}

bool checkout::take_slot_now(int budget)
{
    if (budget == primary_budget ? has_primary_slot_ : unused_slot_node_ == budget) return true;
    return_standby_slot();
    if (shares_connections() && client_.is_logged_in && take_idle(budget)) return true;
    const auto slot = slot_in(budget);
    if (slot.account->is_contended()) return false;
    // Free a pool slot by releasing this worker's idle connections, whichever pool they belong to.
    for (const budget_limit* exhausted = nullptr; !cluster_->links.take_slot(slot, &exhausted);) {
        if (!cluster_->idle.release_oldest(exhausted)) return false;
    }
    note_slot(budget);
    return true;
}

void checkout::return_standby_slot()
{
    if (unused_slot_node_ >= 0)
        cluster_->links.return_slot(slot_in(std::exchange(unused_slot_node_, -1)));
}

void checkout::release_unused_pool_slots()
{
    return_standby_slot();
    if (has_primary_slot_ && connections.empty() && shares_connections() && !transaction_.is_open())
        release_pool_slots();
}

void checkout::note_authenticated()
{
    if (std::exchange(has_unauthenticated_slot_, false)) cluster_->links.end_strangers_turn();
}

void checkout::release_pool_slots()
{
    note_authenticated();
    return_standby_slot();
    if (std::exchange(has_extra_slot_, false)) {
        cluster_->links.return_look_up_turn(*client_.pool, cluster_->loop.index(),
                                            link_pool::look_up_turn::extra);
    }
    if (std::exchange(has_primary_slot_, false))
        cluster_->links.return_slot(slot_in(primary_budget));
}

void checkout::keep_or_release_login_connection()
{
    const bool is_own = is_exclusive || (!connections.empty() &&
                                         connections.back()->residue.has(residue::login_trigger));
    if (has_extra_slot_ || (!is_own && client_.settings->connection_cache)) {
        for (auto& server : std::exchange(connections, {}))
            cluster_->links.put(std::move(server), cluster_->loop.now());
        release_pool_slots();
    }
    if (connections.empty()) return;
    connections.back()->note_leased(cluster_->loop.now());
    connections.back()->note_sharer(client_.began);
}

void checkout::take_extra_slot()
{
    using look_up_turn = link_pool::look_up_turn;
    const auto taken = cluster_->links.take_look_up_turn(*client_.pool, cluster_->loop.index());
    has_primary_slot_ = taken == look_up_turn::session;
    has_extra_slot_ = taken == look_up_turn::extra;
}

void checkout::release_connections()
{
    const auto reserved_for =
        sequences.note_release(connections, !cluster_->paused || !is_paused());
    const int primary = cluster_->view->primary;
    // The primary's connection is released last, so that the next transaction finds the standby's
    // pool slot free.
    std::unique_ptr<server_connection> main;
    for (auto& server : connections) {
        if (server->slot && server->node() != primary)
            cluster_->idle.put(std::move(server));
        else if (!server->slot && has_primary_slot_ && server->node() == primary)
            main = std::move(server);
        else  // its server has changed roles
            cluster_->links.put(std::move(server), cluster_->loop.now());
    }
    connections.clear();
    cluster_->idle.return_list(std::exchange(connections, {}));
    if (main) {
        has_primary_slot_ = false;
        main->slot = slot_in(primary_budget);
        cluster_->idle.put(std::move(main), reserved_for);
    }
    release_pool_slots();
}

void checkout::send_wait_notice()
{
    rare().wait_notice_at = cluster_->loop.now();
    const auto& pool = cluster_->links;
    const auto limit = pool.bound_of(*waiting_->slot.account);
    if (shares_connections()) log_pinned_pool(client_, limit);
    const auto table =
        limit.is_defined ? std::span<const limit_text>{defined_limit_texts} : limit_texts;
    const auto& texts = *std::ranges::find(table, limit.what, &limit_text::what);
    std::string where;
    if (limit.what == reached_slot_limit::kind::node)
        where = limit.standby < 0 ? " to the primary" : fmt::format(" to server {}", limit.standby);
    client_.notify(
        config::message_level::notice,
        {.sqlstate = "53300",
         .message = "waiting for a server connection",
         .detail = fmt::format("The limit of {}{}{} is reached, with {} ahead in the queue.",
                               counted(limit.count, "server connection"), texts.qualifier, where,
                               counted(pool.count_ahead_of(*waiting_), "client")),
         .hint = std::string{texts.hint}});
}

/// Returns false if the pool slot was granted or refused at once. Either way leave_queue() must
/// follow.
bool checkout::join_queue(int budget, bool is_unauthenticated, bool is_brief)
{
    waiting_ = std::make_unique<waiting_session>();
    waiting_->of = client_.pool;
    waiting_->slot = slot_in(budget);
    waiting_->since = cluster_->loop.now();
    waiting_->is_unauthenticated = is_unauthenticated;
    waiting_->is_brief = is_brief;
    waiting_->accepts_link = client_.is_logged_in && shares_connections();
    // The capture is small enough for std::function not to allocate. `this` stays valid, because
    // the session leaves the queue before it ends.
    waiting_->wake = [this](bool is_same_worker) {
        if (is_same_worker) return client_.events.raise(event_pool_slot);
        cluster_->loop.post([&owner = client_.worker, session = client_.id] {
            owner.wake(session, event_pool_slot);
        });
    };
    return cluster_->links.take_slot_or_queue(*waiting_) == pool_budget::outcome::queued;
}

/// Ends the wait for a pool slot. One that has been granted meanwhile is kept for the next
/// statement, or until the session goes idle.
checkout::pool_slot_outcome checkout::leave_queue()
{
    const auto request = std::move(waiting_);
    if (cluster_->links.leave_queue(*request)) return pool_slot_outcome::missed;
    if (request->is_rejected) return pool_slot_outcome::refused;
    has_unauthenticated_slot_ = request->is_unauthenticated;
    if (request->link)
        adopt_connection(std::move(request->link));
    else
        note_slot(request->slot.account->server());
    return pool_slot_outcome::taken;
}

void checkout::count_wait()
{
    const auto waited = cluster_->loop.now() - waiting_->since;
    client_.worker.figures.slot_waits.add(waited);
    if (!client_.figures) return;
    client_.figures->wait_time.add(static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(waited).count()));
}

task<checkout::pool_slot_outcome> checkout::wait_for_pool_slot(int budget, bool may_notify,
                                                               bool is_unauthenticated)
{
    if (is_unauthenticated ? has_primary_slot_ : take_slot_now(budget))
        co_return pool_slot_outcome::taken;
    if (!join_queue(budget, is_unauthenticated, false)) co_return leave_queue();
    runtime::deadline pause{client_.events, event_pause};
    scoped_timeout timeout{client_};
    if (may_notify) {
        // Short waits are normal when connections are shared, so the notice is delayed.
        if (!shares_connections()) {
            send_wait_notice();
        } else if (!rare_ || rare_->wait_notice_at == clock::time_point{} ||
                   cluster_->loop.now() - rare_->wait_notice_at >= long_wait_reminder) {
            cluster_->loop.arm(pause, long_wait);
        }
        timeout.start(client_.settings->query_wait_timeout);
    }
    const auto is_withdrawn = [this, budget, primary = cluster_->view->primary] {
        const auto& view = *cluster_->view;
        return budget != primary_budget &&
               (view.primary != primary || !view.is_valid(budget) || view.leaving == budget);
    };
    runtime::deadline reserve{client_.events, event_pause};
    const auto reserve_wait = client_.settings->reserve_pool_timeout;
    if (client_.is_defined() && reserve_wait.count() > 0) cluster_->loop.arm(reserve, reserve_wait);
    bool is_decided = false;
    const auto has_ended = [&](std::uint32_t events) {
        if (reserve.has_passed()) {
            // The limit of the user or the database may be the one that is reached for now.
            cluster_->loop.arm(reserve, reserve_retry_pause);
            cluster_->links.open_reserve(*waiting_);
        }
        // The event may be left over from an earlier wait that was abandoned.
        if (events & event_pool_slot) is_decided = !cluster_->links.is_queued(*waiting_);
        if (pause.has_passed() && !is_decided) {
            pause.disarm();
            send_wait_notice();
        }
        return is_decided || is_withdrawn();
    };
    co_await client_.wait_until(
        has_ended, {.ends_at = interruption::cancel, .watches_view = budget != primary_budget});
    count_wait();
    const auto outcome = leave_queue();
    // If the client has just disconnected, the session ends and passes the pool slot to the next
    // waiter.
    if (client_.is_over()) co_return pool_slot_outcome::missed;
    if (is_decided) co_return outcome;
    co_return is_withdrawn() ? pool_slot_outcome::withdrawn : pool_slot_outcome::missed;
}

task<bool> checkout::try_standby_slot(int node, clock::duration max_wait)
{
    if (take_slot_now(node)) co_return true;
    if (join_queue(node, false, true)) {
        runtime::deadline pause{client_.events, event_pause};
        if (max_wait > clock::duration{}) cluster_->loop.arm(pause, max_wait);
        const auto answered = std::make_shared<std::atomic<std::size_t>>(0);
        const auto recall_count = cluster_->links.recall_for(
            *waiting_, [answered, &owner = client_.worker, session = client_.id] {
                ++*answered;
                owner.loop.post([&owner, session] { owner.wake(session, event_pool_slot); });
            });
        const auto has_ended = [&] {
            return (*answered >= recall_count && !pause.is_armed()) ||
                   !cluster_->links.is_queued(*waiting_);
        };
        co_await client_.wait_until(has_ended, {.ends_at = interruption::cancel});
        if (max_wait > clock::duration{}) count_wait();
    }
    co_return leave_queue() == pool_slot_outcome::taken;
}

}  // namespace pgtorii::core
