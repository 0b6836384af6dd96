#include "core/session/parts/checkout.hpp"

#include "config/parameters/database_names.hpp"
#include "core/base/ascii.hpp"
#include "core/links/link_opener.hpp"
#include "core/login/startup_rules.hpp"
#include "core/session/worker/cluster_context.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/startup.hpp"
#include "routing/sql/set_config.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Limits the time from the established connection to the server's first ReadyForQuery.
constexpr std::chrono::seconds server_login_timeout{60};

const ha::node_view* node_of(const ha::cluster_view& view, int id)
{
    if (id < 0 || static_cast<std::size_t>(id) >= view.nodes.size()) return nullptr;
    return &view.at(id);
}

/// How soon a primary that refused a connection is tried again.
constexpr std::chrono::seconds primary_retry_pause{1};

}  // namespace

checkout::~checkout()
{
    if (waiting_) leave_queue();
    close();
    release_pool_slots();
}

void checkout::drop(server_connection& server)
{
    // Keep the pool slot, so that the session need not queue again to replace the connection.
    if (server.slot && unused_slot_node_ < 0 && shares_connections()) {
        server.slot = {};
        note_slot(server.node());
    }
    std::erase_if(connections, [&server](const auto& each) { return each.get() == &server; });
}

void checkout::close()
{
    if (rare_) rare_->cancels.clear();
    connections.clear();
}

bool checkout::has_dead_connection() const
{
    return std::ranges::any_of(connections,
                               [this](const auto& server) { return is_dead(*server); });
}

/// Returns true if the supposed primary is unexpectedly in recovery. After a crash it may accept
/// read-only connections before its recovery has ended.
bool checkout::is_main_in_recovery(const server_connection& server) const
{
    const auto node = static_cast<std::size_t>(server.node());
    const auto& nodes = cluster_->view->nodes;
    const bool is_expected = client_.settings->backend_clustering_mode !=
                                 config::clustering_mode::streaming_replication ||
                             node >= nodes.size() || nodes[node].may_be_in_recovery;
    const auto is_standby = [](const auto& each) {
        return each.first == "in_hot_standby" && each.second == "on";
    };
    return !is_expected &&
           (server.began_in_recovery || std::ranges::any_of(server.parameters, is_standby));
}

void checkout::note_role(int node, std::string_view parameter, std::string_view value) const
{
    if (parameter != "in_hot_standby" || value != "off") return;
    const auto* const known = node_of(*cluster_->view, node);
    if (known && known->pg_role == ha::node_role::standby) cluster_->request_health_check(node);
}

void checkout::log_foreign_settings() const
{
    constexpr auto interval = std::chrono::minutes{1};
    auto& due = client_.pool->next_names_report;
    const auto now = client_.worker.loop.now();
    auto before = due.load();
    if (now < before || !due.compare_exchange_strong(before, now + interval)) return;
    client_.write_log(
        config::message_level::log,
        {.message = fmt::format("replacing a server connection of user \"{}\" in database \"{}\" "
                                "because another session has defined a custom setting on it",
                                client_.user(), client_.database()),
         .detail = "The setting would read as an empty string instead of NULL. This message "
                   "appears at most once a minute for each pool.",
         .hint =
             "If the application accepts an empty string, enable allow_empty_custom_settings."});
}

task<std::unique_ptr<server_connection>> checkout::make_connection(int node)
{
    const auto limit = client_.settings->query_wait_timeout;
    const auto until = limit.count() > 0 ? cluster_->loop.now() + limit : clock::time_point::max();
    for (;;) {
        follow_definition();
        auto new_connection = cluster_->links.make(client_.pool, node);
        const bool has_fallback =
            has_extra_slot_ ||
            (client_.is_logged_in && budget_of(node) != primary_budget && can_use_primary());
        if (new_connection || has_fallback || client_.is_over() || client_.wants_cancel ||
            client_.is_timed_out() || cluster_->loop.now() >= until)
            co_return new_connection;
        cluster_->recall_idle();
        co_await client_.sleep(std::chrono::milliseconds{10}, interruption::none);
    }
}

/// Moves the session to another pool of its user and database name.
void checkout::join_pool(std::shared_ptr<pool> other)
{
    const std::string application_name{client_.application_name()};
    client_.join(std::move(other), std::string{client_.startup_application_name()});
    if (!client_.is_logged_in) return;
    client_.set_application_name(application_name);
    auto& joined = *client_.pool;
    const auto role = cluster_->links.role_name_of(joined);
    if (!role.empty() && joined.login.begin_watch())
        cluster_->watch_role(client_.pool, {role, joined.database}, joined.role_oid);
}

/// Moves the session to a pool of the current edition, after a reload has given its database name
/// other hosts or another database. A pool slot stays valid, because both pools have the same
/// limits.
void checkout::follow_definition()
{
    // A driver relies on the values that it was told at its login.
    constexpr std::array<std::string_view, 5> kept_names{
        "client_encoding", "DateStyle", "IntervalStyle", "TimeZone", "standard_conforming_strings"};
    const auto old = client_.pool;
    if (old->edition == cluster_->edition || !connections.empty() || is_exclusive) return;
    protocol::startup_parameters parameters;
    for (const auto& [name, value] : protocol::startup_settings(old->key)) {
        if (name != "user" && name != "database") parameters.emplace_back(name, value);
    }
    if (const auto told = cluster_->links.last_welcome_of(*old); told && client_.is_logged_in) {
        for (const auto& [name, value] : told->parameters) {
            if (std::ranges::contains(kept_names, name))
                add_missing_parameter(parameters, name, value);
        }
    }
    auto credential = old->credential;
    const auto& definition = *cluster_->settings->definition;
    // Here a pool has a credential only if its client is authenticated.
    if ((client_.is_logged_in || old->credential) && !client_.login->definition->user.empty()) {
        // The new servers may have another password for the definition's user.
        auto own = client_.worker.login->find_for_servers(old->user, &definition);
        if (own && own->can_prove()) credential = std::move(own);
    }
    const auto database = config::server_database_of(*cluster_->settings, old->name);
    join_pool(cluster_->links.find(
        protocol::startup_packet(old->user, database, parameters), old->user, database, credential,
        database == old->name ? std::string_view{} : old->name, cluster_->edition));
    record_.settings.remember_namespace(nullptr);
}

void checkout::enter_common_pool(const protocol::startup_parameters& reported)
{
    const auto& startup = client_.login->startup;
    if (!std::exchange(client_.uses_common_pool, true)) {
        const auto own = client_.pool;
        join_pool(cluster_->links.counterpart_of(*own, startup.common_packet(own->key)));
    }
    std::vector<routing::set_config_call> calls;
    for (const auto& [name, value] : startup.movable) {
        using enum routing::set_config_call::argument::kind;
        auto& call = calls.emplace_back();
        call.name = {.what = constant, .text = name};
        call.value = {.what = constant, .text = value};
        call.is_local = {.what = null};
        // A login and a SET complete a partial DateStyle from different values.
        for (const auto& [told_name, told_value] : reported) {
            if (told_name == "DateStyle" && equals_ignoring_case(name, told_name))
                call.value.text = told_value;
        }
    }
    const auto assignments = routing::assignments_of(calls);
    always_assert(assignments.size() == calls.size());
    for (const auto& each : assignments) record_.settings.assigned(each);
    record_.settings.committed();
    for (const auto& [name, value] : reported) (void)client_.change_parameter(name, value, value);
}

void checkout::leave_common_pool()
{
    always_assert(connections.empty() && client_.uses_common_pool);
    cluster_->links.startups().note_departure(client_.startup_key(), cluster_->loop.now());
    // Only the common pool knows which other values the client was told at its login.
    if (client_.is_logged_in) follow_definition();
    const auto common = client_.pool;
    const auto packet = client_.login->startup.own_packet(common->key);
    join_pool(cluster_->links.counterpart_of(*common, packet));
    client_.uses_common_pool = false;
    record_.settings.remember_namespace(nullptr);
}

task<opening> checkout::obtain(int node, bool must_be_unused, bool ignores_custom_settings)
{
    always_assert(!connection_to(node));
    follow_definition();
    opening outcome;
    std::unique_ptr<server_connection> idle_connection;
    if (node == cluster_->view->primary && client_.is_logged_in &&
        !cluster_->links.has_parked(*client_.pool, node)) {
        if (auto successor = cluster_->links.successor_of(*client_.pool))
            join_pool(std::move(successor));
    }
    if (!must_be_unused && may_take_idle(node)) {
        bool was_skipped = false;
        idle_connection =
            cluster_->links.take(*client_.pool, node, &record_.custom_names, &was_skipped);
        if (!idle_connection &&
            (ignores_custom_settings || client_.settings->allow_empty_custom_settings))
            idle_connection = cluster_->links.take(*client_.pool, node);
        if (was_skipped && !idle_connection) log_foreign_settings();
    }
    // Session pooling needs a clean connection, and this one was last used in another pool mode.
    if (idle_connection && !shares_connections() && !idle_connection->is_fresh())
        idle_connection.reset();
    if (idle_connection && (!cluster_->view->is_current(node, idle_connection->node_generation) ||
                            !idle_connection->may_serve(client_.identity())))
        idle_connection.reset();
    if (idle_connection) {
        auto& server = add_connection(std::move(idle_connection));
        if (!server.transport.resume(cluster_->loop, client_.events, event_server_in,
                                     event_server_out)) {
            outcome.what = opening::outcome::ready;
        }
        note_checked_out(server);
        co_return outcome;
    }
    if (rejects_connections(node)) {
        outcome.error = {.sqlstate = "57P03",
                         .message = "the database system is not accepting connections",
                         .detail = fmt::format("Server {} does not accept new connections.", node)};
        co_return outcome;
    }
    const bool is_main = node == cluster_->view->primary;  // may change during the wait
    auto new_connection = co_await make_connection(node);
    if (!new_connection) {
        outcome.what = opening::outcome::no_room;
        outcome.error = no_room_error(node);
        co_return outcome;
    }
    auto& server = add_connection(std::move(new_connection));
    outcome = co_await open(server, {});
    server.note_leased(cluster_->loop.now());
    server.note_sharer(client_.began);
    if (outcome.what == opening::outcome::ready && is_main && is_main_in_recovery(server)) {
        outcome.what = opening::outcome::unreachable;
        outcome.error = {.sqlstate = "57P03", .message = "the database system is starting up"};
    }
    if (outcome.what == opening::outcome::ready) {
        for (const auto& [name, value] : server.parameters) note_role(node, name, value);
        const bool is_known = outcome.is_proven || !client_.pool->credential;
        if (is_known && node == cluster_->view->primary)
            cache_startup_parameters(startup_parameters_of(server));
        co_return outcome;
    }
    drop(server);
    if (outcome.what != opening::outcome::abandoned) {
        client_.log(config::message_level::log,
                    fmt::format("failed to create a backend {} connection", node),
                    outcome.error.message);
    }
    co_return outcome;
}

task<> checkout::connect_during_login(bool needs_proof)
{
    auto& pool = cluster_->links;
    const int node = cluster_->view->primary;
    if (has_primary_slot_ || !cluster_->view->is_valid(node) || rejects_connections(node) ||
        is_blocked_by_pause() || cluster_->idle.has(*client_.pool) ||
        pool.has_parked(*client_.pool, node) || is_slot_contended())
        co_return;
    has_primary_slot_ = pool.take_slot(slot_in(primary_budget));
    auto new_connection = has_primary_slot_ ? pool.make(client_.pool, node) : nullptr;
    if (new_connection) {
        connections.push_back(std::move(new_connection));
        auto& server = *connections.back();
        const auto outcome = co_await open(server, {});
        const bool is_accepted =
            outcome.what == opening::outcome::ready && (outcome.is_proven || !needs_proof);
        if (is_accepted && !is_main_in_recovery(server)) co_return;
        drop(server);
    }
    release_pool_slots();
}

/// Returns true, and sets `outcome`, if the client no longer waits for this connection or the
/// server is down. A hung server sends nothing, so the health check's result decides.
bool checkout::must_abandon(const server_connection& server, opening& outcome) const
{
    if (client_.is_over() || client_.is_timed_out()) {
        outcome.what = opening::outcome::abandoned;
        return true;
    }
    if (!is_dead(server) || (!client_.is_logged_in && is_for_logins_only(server.node())))
        return false;
    outcome.what = opening::outcome::unreachable;
    outcome.error.message = "the server is down";
    return true;
}

task<opening> checkout::open(server_connection& server, const challenge_relay& relay)
{
    const auto* const node = node_of(*cluster_->view, server.node());
    if (!node || node->addresses.empty()) {
        opening failed;
        failed.error.message = "the host name does not resolve";
        co_return failed;
    }
    const auto limit = node->connect_timeout;
    const bool was_waiting = node->status == ha::node_status::waiting;
    // During login, authentication_timeout is already running and is the shorter limit.
    const bool uses_timer = !client_.has_timeout();
    scoped_timeout timeout{client_};
    auto outcome =
        co_await connect_and_log_in(server, relay, limit, uses_timer ? &timeout : nullptr);
    if (outcome.error.sqlstate == "53300" && !server.residue.has(residue::client_secret) &&
        co_await close_idle_on_server(server.node())) {
        server.restart_login();
        outcome = co_await connect_and_log_in(
            server, relay, limit, uses_timer && !client_.has_timeout() ? &timeout : nullptr);
    }
    if (server.owning_pool() != client_.pool) join_pool(server.owning_pool());
    if (uses_timer && client_.is_timed_out()) {
        outcome.what = opening::outcome::unreachable;
        outcome.error.message = "timeout";
    }
    if (outcome.what == opening::outcome::ready && was_waiting) {
        cluster_->report_connected(server.node());
    }
    co_return outcome;
}

/// `limit` is the connect timeout, or zero for none. `login_timeout`, unless null, is started once
/// the socket is connected.
task<opening> checkout::connect_and_log_in(server_connection& server, const challenge_relay& relay,
                                           std::chrono::milliseconds limit,
                                           scoped_timeout* login_timeout)
{
    const auto& pool = *client_.pool;
    const auto name = client_.startup_application_name();
    auto packet = name == pool.application_name
                      ? pool.key
                      : protocol::with_startup_value(pool.key, "application_name", name);
    const server_dial::listener listener{cluster_->loop, client_.events, event_server_in,
                                         event_server_out};
    const bool relays = relay != nullptr;
    link_opener opener{*cluster_,         server,         listener, event_login,
                       std::move(packet), client_.user(), relays};
    if (!client_.is_logged_in) opener.open_for_new_session();
    runtime::deadline connect_deadline{client_.events, event_pause};
    if (limit.count() > 0) cluster_->loop.arm(connect_deadline, limit);
    bool was_connected = false;
    opening outcome;
    for (;;) {
        using step = link_opener::step;
        const auto reached = opener.go_on();
        if (reached == step::over) co_return opener.outcome();
        if (opener.is_connected() && !std::exchange(was_connected, true)) {
            connect_deadline.disarm();
            if (login_timeout) login_timeout->start(server_login_timeout);
        }
        if (reached != step::waits) {
            if (co_await relay(server, opener.message(), reached == step::prompt_client)) continue;
            outcome.what = opening::outcome::abandoned;
            co_return outcome;
        }
        client_.note(co_await client_.next_events());
        client_.flush();
        if (must_abandon(server, outcome)) co_return outcome;
        if (connect_deadline.has_passed()) {
            outcome.error.message = "timeout";
            co_return outcome;
        }
    }
}

/// Presents a standby's parameters as the primary's, because the client's writes go to the primary
/// even if a standby has authenticated it. Drivers recognize a primary by these parameters
/// (target_session_attrs, targetServerType).
welcome checkout::startup_parameters_of(const server_connection& server) const
{
    welcome startup{server.parameters, cluster_->loop.now()};
    const auto& view = *cluster_->view;
    const auto node = static_cast<std::size_t>(server.node());
    if (is_exclusive || server.node() == view.primary || node >= view.nodes.size()) return startup;
    const auto text_of = [](bool is_on) { return is_on ? "on" : "off"; };
    const bool is_primary_known = view.is_valid(view.primary);
    const bool is_read_only = is_primary_known && view.at(view.primary).is_read_only;
    for (auto& [name, value] : startup.parameters) {
        if (name == "in_hot_standby") value = text_of(false);
        // A value that differs from the server's default comes from the role, and applies on all
        // servers.
        const bool is_server_default = name == "default_transaction_read_only" &&
                                       value == text_of(view.nodes[node].is_read_only);
        if (is_server_default) value = text_of(is_read_only);
    }
    return startup;
}

void checkout::cache_startup_parameters(welcome startup)
{
    protocol::message_buffer messages;
    for (const auto& [name, value] : startup.parameters) {
        if (name == "application_name") {
            startup.name_at = messages.size();
        } else {
            messages.parameter_status(name, value);
        }
    }
    startup.messages = messages.take();
    cluster_->links.set_welcome(*client_.pool, std::make_shared<welcome>(std::move(startup)));
}

void checkout::cancel(server_connection& server)
{
    if (server.backend_pid != 0 && !server.ledger.is_idle()) cancel_now(server);
}

void checkout::cancel_now(server_connection& server)
{
    remove_finished_cancels();
    client_.worker.replies.cancel_request(server.backend_pid, server.cancel_secret);
    std::string request{protocol::as_text(client_.worker.replies.bytes())};
    client_.worker.replies.clear();
    ++server.cancels_under_way;
    // Look the connection up again, because it may be closed before the cancel request completes.
    auto done = [this, node = server.node(), pid = server.backend_pid](bool may_arrive_late) {
        if (auto* const current = connection_to(node); current && current->backend_pid == pid) {
            --current->cancels_under_way;
            if (may_arrive_late) current->residue.add(residue::late_cancel);
        }
        client_.events.raise(event_cancel_sent);
    };
    auto& cancels = rare().cancels;
    cancels.push_front(std::make_unique<cancel_sender>(cluster_->loop, cluster_->place_of(server),
                                                       std::move(request), std::move(done)));
    cancels.front()->start();
}

void checkout::remove_finished_cancels()
{
    if (rare_) rare_->cancels.remove_if([](const auto& each) { return each->is_done(); });
}

void checkout::avoid(int node)
{
    cluster_->request_health_check(node);
    const auto epoch = cluster_->view->epoch;
    auto& state = rare();
    if (std::exchange(state.avoided_epoch, epoch) != epoch) state.avoided.clear();
    state.avoided.push_back(node);
}

/// A session that keeps its connections must not become the one that holds up a smart shutdown.
bool checkout::may_take_idle(int node) const
{
    if (shares_connections()) return true;
    const auto shutdown = cluster_->links.shutdown();
    return node == shutdown.node ? shutdown.is_held_up : !rejects_connections(node);
}

task<bool> checkout::wait_for_primary(clock::time_point until, std::function<bool()> stop_condition)
{
    bool is_found = false;
    auto retry_at = cluster_->loop.now() + primary_retry_pause;
    const auto is_decided = [&] {
        if (client_.is_over() || client_.wants_cancel || client_.is_timed_out()) return true;
        const auto now = cluster_->loop.now();
        if (now >= retry_at && rare_) rare_->avoided.clear();
        if (now >= retry_at) retry_at += primary_retry_pause;
        const auto node = cluster_->view->primary;
        // A primary that is shutting down still serves on the connections that it has.
        is_found =
            node >= 0 && !avoids(node) &&
            (!rejects_connections(node) || (client_.is_logged_in && may_take_idle(node) &&
                                            cluster_->links.has_parked(*client_.pool, node)));
        is_found = is_found || (stop_condition && stop_condition());
        return is_found || now >= until ||
               (until != clock::time_point::max() && now >= outage_wait_end());
    };
    co_await client_.wait_until(is_decided,
                                {.poll_period = primary_retry_pause, .watches_view = true});
    co_return is_found;
}

clock::time_point checkout::outage_wait_end() const
{
    // An outage during a pause was planned, so it counts only from the end of the pause.
    const auto limit = client_.settings->failover_hold_timeout;
    return std::max(cluster_->view->outage.wait_end(limit), cluster_->resumed_at() + limit);
}

bool checkout::is_for_logins_only(int node) const
{
    const auto& view = *cluster_->view;
    const auto id = static_cast<std::size_t>(node);
    return id < view.nodes.size() && view.nodes[id].status == ha::node_status::quarantine &&
           cluster_->loop.now() >= outage_wait_end();
}

bool checkout::is_paused() const
{
    const auto& paused = *cluster_->paused;
    return paused.contains(std::string{}) || paused.contains(client_.pool->name);
}

bool checkout::has_replaced_connection() const
{
    return std::ranges::any_of(
        connections, [this](const auto& server) { return cluster_->links.is_replaced(*server); });
}

task<> checkout::wait_for_resume()
{
    begin_hold(cluster_->loop.now());
    const auto is_final = [this] {
        return client_.is_defined() && client_.worker.services.is_stopping;
    };
    co_await client_.wait_until([&] { return !is_blocked_by_pause() || is_final(); },
                                {.ends_at = interruption::cancel, .watches_view = true});
    if (is_final() && is_blocked_by_pause()) client_.terminate();
    end_hold();
    follow_definition();
}

/// Idle connections that the session cannot use may have exhausted max_connections or a CONNECTION
/// LIMIT. Returns true if one was closed.
runtime::task<bool> checkout::close_idle_on_server(int node)
{
    cluster_->recall_idle();
    co_await client_.sleep(std::chrono::milliseconds{10}, interruption::none);
    // A login without cached startup parameters needs a new connection.
    const bool includes_own =
        !client_.is_logged_in && !cluster_->links.welcome_of(*client_.pool, {});
    if (client_.is_over() || !cluster_->links.close_idle_for(*client_.pool, node, includes_own))
        co_return false;
    co_await client_.sleep(std::chrono::milliseconds{100},
                           interruption::none);  // lets the backend exit
    co_return !client_.is_over() && !client_.is_timed_out();
}

}  // namespace pgtorii::core
