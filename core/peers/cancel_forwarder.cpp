#include "core/peers/cancel_forwarder.hpp"

#include "core/base/time_limits.hpp"
#include "core/peers/peer_cancel.hpp"
#include "ha/client/address_source_io.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/writer.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

/// The search for the instance that has the session of one cancel request.
struct cancel_forwarder::search {
    std::string packet;
    runtime::tls_context_ptr tls;  // null if the client has not used TLS
    runtime::timer wake;
    clock::time_point began = clock::now();
    clock::time_point deadline = began + fixed_limits.peer_cancel;
    std::set<std::string> asked{};  // peers, by name
    std::set<std::string> unanswered{};
    std::string awaited_name{};  // a host name that has not been resolved since `began`
    std::string error{};
    bool is_found = false;  // a peer has the session
};

cancel_forwarder::cancel_forwarder(runtime::task_group& tasks, ha::peer_queries* watchdog,
                                   int own_node)
    : tasks_(tasks),
      watchdog_(watchdog),
      own_node_(own_node),
      directory_(tasks, [this] {
          for (const auto& each : searches_) each->wake.cancel();
      })
{
}

void cancel_forwarder::configure(std::shared_ptr<const config::settings> settings,
                                 runtime::tls_context_ptr tls)
{
    settings_ = std::move(settings);
    tls_ = std::move(tls);
    std::vector<config::peer_host> hosts;
    for (const auto& each : settings_->peer_hosts)
        hosts.push_back(config::parse_peer_host(each, settings_->port).value());
    if (hosts.empty() && watchdog_ && tls_ && !settings_->wd_ssl) {
        for (int id = 0; const auto& each : settings_->watchdog_nodes) {
            if (id != own_node_ && each.configured)
                hosts.push_back({each.hostname, each.pgpool_port});
            ++id;
        }
    }
    directory_.set_hosts(hosts);
}

std::vector<std::string> cancel_forwarder::unresolved_names() const
{
    std::vector<std::string> names;
    for (const auto& each : directory_.entries()) {
        if (each->has_failed && !settings_->peer_hosts.empty()) names.push_back(each->host.name);
    }
    return names;
}

void cancel_forwarder::forward(request what)
{
    boost::asio::post(tasks_.home(), [this, what = std::move(what)] {
        tasks_.spawn([this, what] { return serve(what); });
    });
}

runtime::awaitable<> cancel_forwarder::serve(request what)
{
    if (what.is_encrypted && !tls_) {
        what.deliver({cancel_result::failed, "a reload has removed peer_hosts"});
        co_return;
    }
    if (!budget_.take(what.client_host, clock::now())) {
        what.deliver({cancel_result::throttled, "too many cancel requests for unknown sessions"});
        co_return;
    }
    protocol::message_buffer packet;
    packet.peer_cancel_request(++last_request_id_, what.key.pid, what.key.secret);
    const auto state =
        std::make_shared<search>(search{.packet = std::string{protocol::as_text(packet.bytes())},
                                        .tls = what.is_encrypted ? tls_ : nullptr,
                                        .wake = runtime::timer{tasks_.home()}});
    searches_.insert(state);
    const auto outcome = co_await find_owner(state);
    searches_.erase(state);
    for (auto& [peer, queue] : queues_) std::erase(queue.waiting, state);
    if (state->is_found) budget_.refund(what.client_host);
    what.deliver(outcome);
}

runtime::awaitable<cancel_outcome> cancel_forwarder::find_owner(search_ptr state)
{
    // The address of a replaced instance may never respond, so names are resolved again before all
    // peers have answered.
    const auto lookup_at = state->began + std::chrono::milliseconds{100};
    while (!state->is_found && clock::now() < state->deadline) {
        ask_new_peers(state);
        if (state->unanswered.empty() && state->awaited_name.empty()) break;
        const bool is_missed = state->unanswered.empty() || clock::now() >= lookup_at;
        if (is_missed) directory_.refresh(state->began);
        state->wake.expires_at(is_missed ? state->deadline : lookup_at);
        (void)co_await state->wake.async_wait(runtime::tuple_token);
    }
    if (state->is_found) co_return cancel_outcome{cancel_result::forwarded};
    auto error = state->error;
    if (!state->unanswered.empty())
        error = fmt::format("{}: Connection timed out", *state->unanswered.begin());
    else if (!state->awaited_name.empty())
        error = fmt::format("could not resolve \"{}\" in time", state->awaited_name);
    co_return cancel_outcome{error.empty() ? cancel_result::unknown : cancel_result::failed, error};
}

void cancel_forwarder::ask_new_peers(const search_ptr& state)
{
    state->awaited_name.clear();
    if (!watchdog_ || !settings_->peer_hosts.empty()) {
        for (const auto& each : directory_.entries()) ask_host(state, *each);
        return;
    }
    for (const int id : watchdog_->serving_peers()) {
        // Unlike the client port, the watchdog's connection stays open during a shutdown.
        if (!state->tls || settings_->wd_ssl) {
            enqueue(state, fmt::format("watchdog node {}", id), id);
            continue;
        }
        const auto& node = settings_->watchdog_nodes.at(static_cast<std::size_t>(id));
        for (const auto& each : directory_.entries()) {
            if (each->host == config::peer_host{node.hostname, node.pgpool_port})
                ask_host(state, *each);
        }
    }
}

void cancel_forwarder::ask_host(const search_ptr& state, const peer_directory::entry& name)
{
    for (const auto& each : name.addresses)
        enqueue(state, fmt::format("host={} port={}", ha::numeric_host(each), name.host.port),
                each);
    if (name.as_of < state->began)
        state->awaited_name = name.host.name;
    else if (name.has_failed)
        state->error = fmt::format("could not resolve \"{}\"", name.host.name);
}

void cancel_forwarder::enqueue(const search_ptr& state, const std::string& peer,
                               const destination& where)
{
    constexpr int sender_count_max = 4;
    if (!state->asked.insert(peer).second) return;
    state->unanswered.insert(peer);
    auto& queue = queues_[peer];
    queue.waiting.push_back(state);
    if (queue.sender_count == sender_count_max) return;
    ++queue.sender_count;
    tasks_.spawn([this, peer, where] { return send_queued(peer, where); });
}

runtime::awaitable<> cancel_forwarder::send_queued(std::string peer, destination where)
{
    auto& queue = queues_.at(peer);
    while (!queue.waiting.empty()) {
        const auto state = std::move(queue.waiting.front());
        queue.waiting.pop_front();
        result<peer_answer> answer = peer_answer::unknown;
        if (const auto* const address = std::get_if<ha::socket_address>(&where))
            answer = co_await cancel_at_client_port(tasks_.home(), *address, state->tls,
                                                    state->packet, state->deadline);
        else
            answer = co_await cancel_by_watchdog(*watchdog_, std::get<int>(where), state->packet,
                                                 state->deadline);
        if (answer.has_error())
            state->error = fmt::format("{}: {}", peer, answer.error().message());
        else if (*answer == peer_answer::found)
            state->is_found = true;
        state->unanswered.erase(peer);
        state->wake.cancel();
    }
    if (--queue.sender_count == 0) queues_.erase(peer);
}

}  // namespace pgtorii::core
