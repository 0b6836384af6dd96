#include "ha/causal/causal_watch_io.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/causal/position_query.hpp"
#include "ha/client/login_io.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/view/error.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

namespace pgtorii::ha {

/// A connection and the conversation on it. A coroutine that uses it keeps it; the server may have
/// dropped it meanwhile.
struct causal_watch::channel {
    channel(runtime::executor home, const check_login& login)
        : connection(std::make_shared<runtime::control_connection>(home)),
          client(login)
    {
    }

    std::shared_ptr<runtime::control_connection> connection;
    sql_client client;
    position_query query;
    clock::time_point answered{};
};

/// What belongs to the sampling of one server. Made once for each node id.
struct causal_watch::server {
    server(runtime::executor home, int id) : node(id), wake(home) {}

    int node;
    runtime::timer wake;
    check_login login;
    identity_check identity;
    std::string hostname;
    std::string ssl_name;
    int port = 0;
    std::vector<socket_address> addresses;
    std::chrono::milliseconds connect_timeout{};
    std::shared_ptr<causal_watch::channel> channel;
    bool is_readable = false;      // while nothing was asked: news, or the end
    int refusal_count = 0;         // in a row
    std::uint32_t generation = 0;  // node_view::generation_min
    bool has_failed = false;       // and the log has been told
};

causal_watch::causal_watch(boost::asio::io_context& control, const settings_ptr& settings,
                           causal_board& board, std::function<void()> on_sample)
    : home_(control.get_executor()),
      board_(board),
      sampler_(board),
      on_sample_(std::move(on_sample)),
      tasks_(home_)
{
    configure(settings);
}

causal_watch::~causal_watch() = default;

void causal_watch::configure(const settings_ptr& settings)
{
    sampler_.configure(*settings);
    settings_ = settings;
    configs_ = cluster_config_of(*settings).nodes;
    mode_ = settings->backend_clustering_mode == config::clustering_mode::streaming_replication
                ? settings->causal_reads
                : config::causality::off;
    cover_earlier_writes();
}

/// Writes from before the start, or from while causal reads were off, have no tickets. One ticket
/// stands for them all. It waits for a primary, because no standby could serve it until then.
void causal_watch::cover_earlier_writes()
{
    if (!has_seen_primary_ || std::exchange(covered_mode_, mode_) == mode_) return;
    switch (mode_) {
    case config::causality::off: break;
    // Each read has its own ticket. This one opens the connections.
    case config::causality::cluster: board_.request(); break;
    // Only reads after set_config() need the ticket, and many applications have none.
    case config::causality::session: sampler_.add_deferred_ticket(); break;
    // Every read needs it. Sampling at once keeps the standbys usable if the primary fails.
    case config::causality::global: board_.note_write_of_all(board_.request()); break;
    }
}

void causal_watch::cover_other_instance(const cluster_view& view)
{
    has_seen_primary_ = false;
    covered_mode_ = config::causality::off;
    on_view(view);
}

void causal_watch::reconfigure(const settings_ptr& settings)
{
    configure(settings);
    add_servers();
    on_wake();
}

void causal_watch::on_view(const cluster_view& view)
{
    sampler_.on_view(view);
    nodes_ = view.nodes;
    has_seen_primary_ |= view.primary >= 0;
    cover_earlier_writes();
    add_servers();
    if (sampler_.take_news()) on_sample_();
    on_wake();
}

void causal_watch::add_servers()
{
    while (servers_.size() < nodes_.size()) {
        servers_.push_back(std::make_shared<server>(home_, static_cast<int>(servers_.size())));
        tasks_.spawn([this, at = servers_.back()] { return sample(at); });
    }
    for (const auto& at : servers_) take_in(*at);
}

check_login causal_watch::login_at(const node_view& node) const
{
    if (!node.is_discovered) return configs_[static_cast<std::size_t>(node.id)].login;
    return node_config_of(*settings_, {.id = node.id, .host = node.hostname, .port = node.port})
        .login;
}

/// The newest view and configuration of the server. A connection that doesn't fit them is closed.
void causal_watch::take_in(server& at)
{
    const auto id = static_cast<std::size_t>(at.node);
    const bool is_there = id < nodes_.size() &&
                          (nodes_[id].is_discovered || id < configs_.size()) &&
                          sampler_.is_sampled(at.node);
    const auto login = is_there ? login_at(nodes_[id]) : check_login{};
    const auto addresses = is_there ? nodes_[id].addresses : std::vector<socket_address>{};
    const auto generation = is_there ? nodes_[id].generation_min : 0;
    if (at.login != login || at.addresses != addresses || at.generation != generation)
        disconnect(at);
    if (std::exchange(at.generation, generation) != generation) at.refusal_count = 0;
    at.login = login;
    at.addresses = addresses;
    if (!is_there) return;
    at.identity = identity_check{nodes_[id]};
    at.hostname = nodes_[id].hostname;
    at.ssl_name = nodes_[id].ssl_name;
    at.port = nodes_[id].port;
    at.connect_timeout = nodes_[id].connect_timeout;
}

void causal_watch::on_wake()
{
    for (const auto& at : servers_) at->wake.cancel();
}

void causal_watch::leave(int node, std::string_view database)
{
    for (const auto& at : servers_) {
        if (at->node == node && at->channel && at->login.database == database) disconnect(*at);
    }
}

void causal_watch::stop()
{
    tasks_.stop();
    for (const auto& at : servers_) disconnect(*at);
}

void causal_watch::disconnect(server& at)
{
    if (const auto dropped = std::exchange(at.channel, nullptr))
        ha::disconnect(*dropped->connection);
    at.is_readable = false;
    sampler_.on_disconnected(at.node);
}

runtime::awaitable<void> causal_watch::sample(server_ptr at)
{
    for (;;) {
        co_await until_due(at);
        const auto question = sampler_.begin(at->node, clock::now());
        if (!question) continue;
        const auto answer = co_await ask(at, question->of_primary);
        if (tasks_.is_stopped()) co_return;
        const auto refusal = answer && at->channel ? at->channel->client.refusal() : std::string{};
        at->refusal_count = refusal.empty() ? 0 : at->refusal_count + 1;
        if (!refusal.empty())
            back_off(*at, *question, refusal);
        else if (answer)
            sampler_.on_answer(*question, *answer);
        else {
            disconnect(*at);
            sampler_.on_failure(*question, clock::now());
        }
        tell(*at, answer ? error_code() : answer.error());
        // The standbys may lack the new position.
        if (question->of_primary && (board_.has_waiters() || mode_ == config::causality::cluster))
            on_wake();
        if (sampler_.take_news()) on_sample_();
    }
}

/// Each refused query is an error in the server's log, and Aurora refuses all of them.
void causal_watch::back_off(server& at, const position_question& asked, const std::string& refusal)
{
    constexpr int warning_count = 2;
    const auto pause =
        causal_sampler::pause_after_failure * (1 << std::min(at.refusal_count - 1, 7));
    sampler_.on_failure(asked, clock::now(), pause);
    // The address may lead to another server by now, and this one may have been demoted.
    if (asked.of_primary && at.refusal_count >= warning_count) disconnect(at);
    if (at.refusal_count != warning_count) return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message = fmt::format("node {} does not report its WAL position", at.node),
         .detail = refusal,
         .hint = "Causal reads go to the primary, and results from standbys are not cached."});
}

/// Waits for the server's turn. What comes on its connection meanwhile is taken, and a connection
/// that nobody needs is closed.
runtime::awaitable<void> causal_watch::until_due(server_ptr at)
{
    for (;;) {
        if (std::exchange(at->is_readable, false)) take_unasked(*at);
        const auto now = clock::now();
        const bool was_awake = sampler_.is_awake();
        sampler_.step(now);
        // From now on, no request wakes the tasks that have seen the sampler asleep.
        if (!was_awake && sampler_.is_awake()) on_wake();
        auto due = sampler_.due(at->node);
        if (due <= now) co_return;
        if (at->channel && !sampler_.is_awake()) {
            due = at->channel->answered + idle_time;
            if (due <= now) {
                // A server that is shutting down waits for its connections to close.
                const bool is_open = !nodes_[static_cast<std::size_t>(at->node)].is_closed;
                if (is_open && sampler_.renew(at->node, now)) {
                    sampler_.step(now);
                    on_wake();
                    continue;
                }
                disconnect(*at);
                due = clock::time_point::max();
            }
        }
        if (sampler_.take_news()) on_sample_();
        watch_channel(at);
        at->wake.expires_at(due);
        const auto woken = co_await at->wake.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
        error_code ignored;
        if (at->channel) at->channel->connection->stream.cancel(ignored);
    }
}

/// While nothing is asked: wakes the server's task when something comes, its end above all.
void causal_watch::watch_channel(const server_ptr& at)
{
    if (!at->channel) return;
    const auto on_readable = [weak = std::weak_ptr(at)](error_code failure) {
        const auto self = weak.lock();
        if (failure || !self) return;
        self->is_readable = true;
        self->wake.cancel();
    };
    at->channel->connection->stream.async_wait(runtime::control_connection::socket::wait_read,
                                               on_readable);
}

/// What a server says without having been asked: a changed parameter, or goodbye.
void causal_watch::take_unasked(server& at)
{
    if (!at.channel) return;
    auto& client = at.channel->client;
    std::array<std::byte, 4096> buffer;
    const auto got = at.channel->connection->receive_now(buffer);
    if (got && *got == 0) return;
    if (got) client.on_bytes(std::span(buffer).first(*got));
    if (got.has_error() || client.failure()) disconnect(at);
}

/// Asks once; opens the connection first when there is none. A server that has no position gives
/// zeros.
runtime::awaitable<result<wal_position>> causal_watch::ask(server_ptr at, bool of_primary)
{
    const bool is_new = !at->channel;
    if (is_new) at->channel = std::make_shared<channel>(home_, at->login);
    const auto used = at->channel;
    auto& connection = *used->connection;
    error_code failure;
    if (is_new) {
        used->client.verify(at->identity);
        const login_target target{at->addresses, at->hostname,        at->port,
                                  tls_,          at->connect_timeout, at->ssl_name};
        const auto deadline = clock::now() + login_limit;
        failure = co_await connect_and_log_in(connection, used->client, target, deadline);
        if (!failure) failure = used->client.failure();
    }
    if (!failure) {
        used->query.send(used->client, of_primary, mode_ == config::causality::cluster);
        connection.set_deadline(clock::now() + answer_limit);
        failure = co_await converse(connection, used->client);
        if (!failure) failure = used->client.failure();
    }
    if (connection.is_late()) failure = errc::check_late;
    connection.set_deadline(clock::time_point::max());
    if (!failure && at->channel != used) failure = errc::connection_lost;
    if (failure) co_return failure;
    used->answered = clock::now();
    co_return used->query.read(used->client.reply()).value_or(wal_position());
}

/// The log hears of a server that can't be asked once, and once when it can be asked again.
void causal_watch::tell(server& at, error_code failure)
{
    const bool had_failed = std::exchange(at.has_failed, static_cast<bool>(failure));
    if (at.has_failed == had_failed) return;
    const auto text = failure ? fmt::format("could not get the WAL position of node {}: {}",
                                            at.node, failure.message())
                              : fmt::format("node {} reports its WAL position again", at.node);
    runtime::log::write(config::message_level::log, {}, {.message = text});
}

}  // namespace pgtorii::ha
