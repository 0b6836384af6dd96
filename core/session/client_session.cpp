#include "core/session/client_session.hpp"

#include "config/parameters/database_names.hpp"
#include "core/session/checkout/check_out.hpp"
#include "core/session/finish/finish.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/startup/client_login.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Returns true if session state will keep the session on its server. A state check that is due may
/// still find that there is none.
bool has_lasting_state(const session_state& session, const session_facts& facts)
{
    const auto& pins = session.pinning;

    if (pins.state_description().empty() || session.channels.is_pin_brief()) return false;
    if (facts.activity == session_activity::leaving) return false;
    if (session.has_deferred_check() && !pins.has_found_state()) return pins.is_permanent();
    // A busy session may yet give up its state, so only defer_state_check lets it count.
    if (session.checkout.shares_connections())
        return facts.activity == session_activity::idle || pins.is_permanent() ||
               (pins.has_found_state() && session.client.settings->defer_state_check);
    return pins.has_state() || (has_unmovable_state(session) && !pins.is_check_due());
}

/// Reports what keeps the session on a server, for commands that wait for it to leave.
void report_pinning(const session_state& session, session_facts& facts)
{
    if (!session.client.is_logged_in || session.checkout.connections.empty()) return;
    const int state_node = has_unmovable_state(session) ? session.pinning.state_node() : -1;
    if (session.transaction.status() != 'I') {
        facts.bound_node = session.transaction.node();
        facts.bound_by = bound_by_transaction;
    } else if (session.transaction.is_in_request()) {
        const bool may_use_primary =
            session.work().progress.is_segmented() ||
            session.work().progress.node() == session.transaction.request_node();
        facts.bound_node =
            may_use_primary ? session.transaction.request_node() : session.work().progress.node();
        // State stays on the primary while a standby serves a read.
        if (state_node >= 0) facts.bound_node = state_node;
        facts.bound_by = bound_by_statement;
    } else if (state_node >= 0 || session.pinning.is_pinned()) {
        facts.bound_node =
            state_node >= 0 ? state_node : session.checkout.connections.front()->node();
        facts.bound_by = session.has_deferred_check() ? bound_by_check : bound_by_statement;
    }
    if (facts.bound_node >= 0 && has_lasting_state(session, facts))
        facts.bound_by = session.pinning.state_description();
}

session_wait wait_of(const session_state& session, session_activity activity)
{
    const auto& client = session.client;
    if (session.checkout.waits_since()) return session_wait::pool;
    if (session.checkout.held_since() != clock::time_point{}) return session_wait::pause;
    const bool has_request = activity == session_activity::serving && !client.is_replication &&
                             client.output.is_empty() && !client.input.is_empty();
    return has_request && !session.transaction.is_in_request() && !client.wants_console()
               ? session_wait::server
               : session_wait::none;
}

/// Adds what the session waits for or holds, and for how long.
void report_pool_use(const session_state& session, session_facts& facts)
{
    const auto& client = session.client;
    const auto now = session.now();
    facts.wait = wait_of(session, facts.activity);
    if (facts.wait != session_wait::none && facts.activity == session_activity::serving &&
        !session.transaction.is_in_request())
        facts.statement = unsent_text(client, session.record).substr(0, kept_statement_bytes);
    facts.has_pool_slot = session.checkout.has_slot();
    facts.has_only_standbys = !session.checkout.has_primary_slot();
    facts.pool_id = reinterpret_cast<std::uintptr_t>(client.pool.get());
    if (const auto* const why = session.pinning.listed_reason()) facts.pin_reason = why;
    const auto& idle = session.idle_time;
    facts.state_time = now - (idle.is_counting() ? idle.since() : client.state_since);
    for (const auto& server : session.checkout.connections) {
        if (server->leased_at != clock::time_point{})
            facts.hold_time = std::max(facts.hold_time, now - server->leased_at);
    }
    if (client.is_served && session.transaction.status() != 'I' &&
        session.work().transaction_began != clock::time_point{})
        facts.transaction_time = now - session.work().transaction_began;
    // A transaction keeps its pool slot when its server is lost.
    if (facts.has_pool_slot && session.checkout.connections.empty())
        facts.hold_time = std::max(facts.transaction_time, facts.state_time);
    const bool has_left_statement =
        facts.activity == session_activity::idle_in_transaction ||
        (facts.activity == session_activity::leaving && !facts.links.empty());
    // No server has seen a deferred BEGIN.
    if (has_left_statement && session.work().progress.node() >= 0)
        facts.last_statement = session.work().running_statement();
}

}  // namespace

std::unique_ptr<hosted_session> make_client_session(worker_context& worker, std::uint64_t id,
                                                    runtime::descriptor socket,
                                                    std::string peer_host, int peer_port)
{
    return std::make_unique<client_session>(worker, id, std::move(socket), std::move(peer_host),
                                            peer_port);
}

client_session::~client_session()
{
    // A session that was cut short (pgtorii is stopping).
    if (session_.client.has_cancel_key)
        session_.worker().services.cancels.remove(session_.client.pid);
}

void client_session::start()
{
    root_ = run();
    root_.start();
}

/// Its frame lives as long as the session: what it needs for longer than a moment is elsewhere.
task<> client_session::run()
{
    // An exception here is a bug or exhausted memory: it costs this session, not the process.
    try {
        bool is_over = !co_await enter();
        while (!is_over) {
            if (auto work = begin_work(session_, is_over))
                is_over = !co_await work;
            else if (!is_over)
                take_events(session_, co_await session_.client.next_events());
            if (!is_over) session_.client.flush();
        }
    } catch (const std::exception& failure) {
        break_off(failure);
    }
    end_service();
    co_await leave();
    session_.worker().retire(session_.client.id);
}

/// The login, and the whole stay of those that are served in another way. False: that is all.
task<bool> client_session::enter()
{
    auto& client = session_.client;
    auto& worker = session_.worker();
    session_.take_work();
    const bool is_in =
        !client.is_over() && co_await client_login::log_in(client, session_.checkout);
    worker.end_login(client.id);
    if (!is_in) co_return false;
    client.begin_statistics();
    client.note_activity(client.is_replication ? session_activity::serving
                                               : session_activity::idle);
    if (session_.checkout.is_exclusive && !client.is_replication) note_unpooled();
    if (client.is_replication)
        co_await serve_replication(client, session_.checkout);
    else if (client.wants_console())
        co_await serve_console(client);
    else
        co_return true;
    co_return false;
}

void client_session::note_unpooled()
{
    auto& client = session_.client;
    const auto message = fmt::format("the session of user \"{}\" is neither pooled nor balanced, "
                                     "because pgtorii does not know its password",
                                     client.user());
    client.log(config::message_level::log, {.message = message, .hint = unknown_password_hint});
    session_.pinning.note_unpooled();
}

void client_session::break_off(const std::exception& failure)
{
    auto& client = session_.client;
    client.log(config::message_level::error, "session ended by an internal error", failure.what());
    for (auto& server : session_.checkout.connections) server->residue.add(residue::broken);
    session_.worker().replies.clear();  // half an answer in it must never reach another client
    client.is_gone = true;
}

/// Gives back what the client had.
task<> client_session::leave()
{
    bool is_clean = true;
    try {
        session_.take_work();
        if (has_queued(session_.work())) co_await abandon_pipeline(session_);
        if (session_.client.pool) session_.checkout.sequences.forget(session_.checkout.connections);
        // After a failed COPY, a connection can owe no reply while its server still waits for the
        // rest of a CopyData message. It would take the next client's request for that.
        if (!session_.client.is_ending && !has_queued(session_.work()) &&
            session_.stream.streaming_bytes() == 0)
            co_await release_after_internal_replies(session_);
        co_await reset_and_release_connections(session_);
    } catch (const std::exception&) {
        is_clean = false;
    }
    if (!is_clean) {
        session_.checkout.connections.clear();
        session_.worker().replies.clear();
    }
    session_.checkout.release_pool_slots();
}

/// The client is served no more; what follows is for its connections.
void client_session::end_service()
{
    auto& client = session_.client;
    auto& services = session_.worker().services;
    session_.idle_time.end();
    session_.channels.stop();
    client.note_activity(session_activity::leaving);
    if (!client.is_gone) client.flush();
    client.is_served = false;
    if (client.settings->log_disconnections && client.has_cancel_key) log_end();
    // Before the close, so that a client that sees it can reconnect.
    const auto slot = std::exchange(client.slot, client_slot::none);
    if (slot == client_slot::counted)
        services.clients.remove(client.login_user(), client.login_database());
    if (slot != client_slot::none) --services.client_count;
    client.socket.close();
    client.input.consume(client.input.size());
    client.output.clear();
    if (std::exchange(client.has_cancel_key, false)) services.cancels.remove(client.pid);
}

void client_session::on_view_changed()
{
    const auto& checkout = session_.checkout;
    // A switchover waits for sessions that may have state.
    const bool must_check =
        session_.has_deferred_check() ||
        (session_.pinning.is_check_due() && session_.cluster().view->leaving >= 0);
    if (session_.client.is_watching_view() || must_check || checkout.has_dead_connection() ||
        has_connection_to_close(session_) || checkout.must_close_fast())
        wake(event_view);
}

void client_session::evict_if_idle(int node, node_wait awaited)
{
    const auto limit = session_.client.settings->client_idle_limit_in_recovery;
    const auto* const server = session_.checkout.connection_to(node);
    if (limit.count() == 0 || !server || !session_.idle_time.is_counting()) return;
    if (session_.now() - session_.idle_time.since() < limit) return;
    if (session_.channels.is_pin_brief() && !session_.transaction.is_open()) return;
    const bool holds_up = awaited == node_wait::connections
                              ? !must_close_connection(session_, *server)
                              : describe().bound_node == node;
    if (holds_up) wake(event_evicted);
}

void client_session::signal(std::uint32_t pid, session_signal what)
{
    if (session_.client.pid != pid) return;
    // A statement whose client is gone can be canceled only with its session.
    const bool ends = what != session_signal::cancel || session_.client.is_gone;
    const std::uint32_t events = ends ? event_end | event_stop : event_cancel;
    session_.client.note(events);  // as_process() may be called before the session runs
    if (what == session_signal::terminate_backend) {
        // The sender may terminate these processes, so no other session must get them.
        for (auto& server : session_.checkout.connections)
            server->residue.add(residue::late_cancel);
        if (session_.has_work()) session_.work().is_terminated_by_sql = true;
    }
    wake(events);
}

std::optional<session_process> client_session::as_process() const
{
    const auto& client = session_.client;
    if (!client.is_logged_in || client.wants_console()) return std::nullopt;
    session_process process{.key = client.identity(),
                            .id = client.pid,
                            .role = std::string{client.user()},
                            .backend_pids = {},
                            .is_canceling =
                                client.wants_cancel && !session_.idle_time.is_counting(),
                            .servers_id = client.cluster().servers_id()};
    for (const auto& server : session_.checkout.connections) {
        if (session_.checkout.is_on_known_server(*server))
            process.backend_pids[server->node()] = server->backend_pid;
        if (!server->ledger.is_idle() && session_.has_work() &&
            server->node() == session_.work().progress.node())
            process.active_node = server->node();
        process.is_canceling |= server->cancels_under_way > 0;
    }
    return process;
}

session_facts client_session::describe() const
{
    auto facts = facts_of(session_);
    facts.has_outdated_definition = has_outdated_definition();
    return facts;
}

bool client_session::is_busy_since(clock::time_point then) const
{
    const auto& client = session_.client;
    if (session_.idle_time.is_counting() && !session_.transaction.is_open()) return false;
    if (!client.is_logged_in || !client.has_cancel_key || client.is_replication ||
        client.wants_console())
        return false;
    const auto facts = describe();
    return client.worker.loop.now() - std::max(facts.transaction_time, facts.state_time) <= then;
}

bool client_session::uses_database(std::string_view database) const
{
    const auto& client = session_.client;
    return client.pool &&
           (database.empty() ? !client.wants_console() : client.pool->name == database);
}

bool client_session::has_outdated_definition() const
{
    const auto& client = session_.client;
    if (!client.pool || client.wants_console()) return false;
    const auto now = config::definition_of(*client.worker.settings, client.login_database());
    const auto* const own = client.login ? client.login->definition.get() : nullptr;
    // A shared connection gets the settings of the session's login, even from a new server.
    const bool keeps_connection =
        client.mode == config::pool_mode::session && !client.worker.settings->server_fast_close;
    const auto is_same = [&] {
        return now->name == own->name && now->user == own->user &&
               (now->settings == own->settings || keeps_connection);
    };
    return now && own ? !is_same() : now || own;
}

void client_session::check_definition()
{
    if (!has_outdated_definition()) return;
    auto& client = session_.client;
    client.explain_end("The definition of the database has changed. Reconnect to use the new one.");
    // A request that waits must not reach the servers of the old definition.
    const bool is_unsent = session_.checkout.connections.empty() || !client.is_served;
    client.note(is_unsent ? event_end : event_finish);
    wake(is_unsent ? event_end : event_finish);
}

void client_session::check_timeouts()
{
    auto& client = session_.client;
    const auto query_limit = client.settings->query_timeout;
    const auto transaction_limit = client.settings->transaction_timeout;
    if ((query_limit.count() == 0 && transaction_limit.count() == 0) || client.is_ending ||
        !session_.has_work())
        return;
    const auto facts = describe();
    // A write outlives its client, and keeps the pool slot. Its time counts from the disconnection.
    const bool is_abandoned = facts.activity == session_activity::leaving &&
                              std::ranges::any_of(session_.checkout.connections, [](auto& server) {
                                  return server->ledger.owes_client_results();
                              });
    if (!client.is_served && !is_abandoned) return;
    // The wait for a connection does not count.
    const auto query_time = facts.statement_node >= 0 || is_abandoned
                                ? std::min(facts.state_time, facts.hold_time)
                                : clock::duration{};
    // facts.transaction_time begins to count only after the transaction's first request, which may
    // be a pipeline that waits for its client.
    const auto request_time = session_.transaction.is_in_request()
                                  ? std::min(session_.now() - client.state_since, facts.hold_time)
                                  : query_time;
    if (query_limit.count() > 0 && query_time >= query_limit)
        client.explain_end("The query timeout (query_timeout) has expired.");
    else if (transaction_limit.count() > 0 &&
             std::max(facts.transaction_time, request_time) >= transaction_limit)
        client.explain_end("The transaction timeout (transaction_timeout) has expired.");
    else
        return;
    client.write_log(
        config::message_level::log,
        {.message = "terminating connection due to timeout", .detail = client.end_reason()});
    wake(event_end | event_stop);
}

void client_session::lock_out(const lockout_order& order)
{
    auto& client = session_.client;
    if (!client.is_logged_in || client.began >= order.begun_before) return;
    // The session may have moved to a pool with other defaults since the check.
    const bool is_in_pool =
        client.pool == order.of ||
        (client.pool->family == order.of->family && client.pool->role_oid != 0 &&
         client.pool->role_oid == order.of->role_oid);
    if (!is_in_pool && (!client.login || client.login->own_pool != order.of)) return;
    client.explain_end(order.reason);
    wake(order.spares_transactions ? event_finish : event_end | event_stop);
}

void client_session::make_room(bool is_told)
{
    auto& client = session_.client;
    if (is_told) {
        client.log(config::message_level::log,
                   "closing oldest unauthenticated connection: login_count_max or "
                   "max_client_connections reached",
                   fmt::format("login from host={} port={}", client.peer_name(), client.peer_port));
    }
    // Before its startup message, a client may be in the middle of a TLS handshake.
    if (client.has_cancel_key) {
        client.send_fatal(
            {.sqlstate = "53300",
             .message = "sorry, too many clients already",
             .detail = "Authentication took too long while other clients were connecting."});
    }
    client.terminate();
}

void client_session::log_end()
{
    auto& client = session_.client;
    const auto length =
        std::chrono::duration_cast<std::chrono::milliseconds>(clock::now() - client.began);
    const auto seconds = length.count() / 1000;
    client.log_requested(fmt::format(
        "frontend disconnection: session time: {}:{:02}:{:02}.{:03} user={} "
        "database={} host={} port={}",
        seconds / 3600, seconds / 60 % 60, seconds % 60, length.count() % 1000, client.login_user(),
        client.login_database(), client.peer_name(), client.peer_port));
}

session_facts facts_of(const session_state& session)
{
    session_facts facts{.pid = session.client.pid,
                        .activity = session_activity::serving,
                        .began_at = wall_time_of(session.client.began),
                        .user = std::string{session.client.user()},
                        .database = std::string{session.client.database()},
                        .login_user = std::string{session.client.login_user()},
                        .login_database = std::string{session.client.login_database()},
                        .application_name = std::string{session.client.application_name()},
                        .client_host = session.client.peer_name(),
                        .client_port = session.client.peer_port,
                        .idle_duration = {},
                        .client_idle_limit = session.client.settings->client_idle_limit,
                        .balanced_node = session.checkout.balanced_node,
                        .links = {},
                        .statement = {}};
    if (!session.client.is_logged_in) {
        facts.activity = session_activity::logging_in;
    } else if (!session.client.has_cancel_key) {
        facts.activity = session_activity::leaving;
    } else if (session.idle_time.is_counting()) {
        facts.activity = session.transaction.is_open() ? session_activity::idle_in_transaction
                                                       : session_activity::idle;
        facts.idle_duration = std::chrono::duration_cast<std::chrono::seconds>(
            session.now() - session.idle_time.since());
    }
    for (const auto& server : session.checkout.connections) facts.links.push_back(server->facts());
    if (session.checkout.sequences.has_reservation())
        session.cluster().idle.list_kept(*session.client.pool, session.client.identity(),
                                         facts.links);
    const bool is_held = session.checkout.held_since() != clock::time_point{};
    if (const auto* const waits = session.checkout.waits_since(); waits || is_held) {
        const auto since = is_held ? session.checkout.held_since() : *waits;
        facts.turn_wait =
            std::chrono::duration_cast<std::chrono::microseconds>(session.now() - since);
    }
    if (facts.activity == session_activity::serving && session.transaction.is_in_request()) {
        facts.statement = unanswered_text(session.work());
        facts.statement_node = session.work().progress.node();
    }
    facts.is_defined = session.client.is_defined();
    if (session.client.is_replication && session.client.pool) {
        const auto mode = protocol::startup_value(session.client.pool->key, "replication");
        facts.replication =
            mode == "database" ? session_replication::logical : session_replication::physical;
    }
    report_pinning(session, facts);
    report_pool_use(session, facts);
    return facts;
}

}  // namespace pgtorii::core
