#include "core/cluster/switchover_sessions.hpp"

#include "core/runtime/log/log.hpp"

#include <algorithm>
#include <iterator>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

constexpr std::chrono::milliseconds observation_period{50};
constexpr std::chrono::milliseconds held_poll_period{5};  // while new transactions are held
constexpr std::chrono::seconds peer_response_limit{1};
/// The cause of a canceled switchover names only this many sessions, because it is stored in the
/// state file.
constexpr std::size_t stored_session_count_max = 3;

}  // namespace

switchover_sessions::switchover_sessions(runtime::executor home, cluster_operations& cluster,
                                         const std::shared_ptr<const config::settings>& settings,
                                         ha::watchdog* watchdog,
                                         std::function<void(int node)> evict_idle,
                                         std::function<void()> run_checks)
    : home_(std::move(home)),
      cluster_(cluster),
      settings_(settings),
      watchdog_(watchdog),
      self_(watchdog ? watchdog->node_id() : -1),
      evict_idle_(std::move(evict_idle)),
      run_checks_(std::move(run_checks))
{
    if (watchdog_)
        watchdog_->queries().serve(std::bind_front(&switchover_sessions::answer_peer, this));
}

awaitable<bound_list> switchover_sessions::observe(bound_query query, clock::duration timeout,
                                                   clock::duration limit)
{
    bound_list suspects;
    suspects = co_await list(query, suspects.unresponsive_nodes);
    const auto begun = clock::now();
    while (!suspects.sessions.empty()) {
        co_await pause(observation_period);
        const auto later = co_await list(query, suspects.unresponsive_nodes);
        keep_still_bound(suspects.sessions, later.sessions);
        suspects.unresponsive_nodes = later.unresponsive_nodes;
        const bool is_blocked = std::ranges::any_of(suspects.sessions, &bound_session::is_blocking);
        if (clock::now() >= begun + (is_blocked ? timeout : limit)) break;
    }
    co_return suspects;
}

awaitable<std::string> switchover_sessions::wait_until_left(int node,
                                                            std::chrono::milliseconds limit)
{
    const bound_query query{.node = node, .limit = limit};
    const auto until = clock::now() + limit;
    for (bound_list found;;) {
        found = co_await list(query, found.unresponsive_nodes);
        if (std::ranges::count(found.unresponsive_nodes, self_) > 0)
            co_return "could not collect the session list";
        if (found.sessions.empty() || clock::now() >= until)
            co_return describe_bound_sessions(found.sessions, node, stored_session_count_max, "; ");
        co_await pause(held_poll_period);
    }
}

awaitable<> switchover_sessions::terminate(bound_query query, clock::duration timeout,
                                           std::weak_ptr<std::vector<bound_session>> terminated)
{
    query.terminates = true;
    auto held_since = clock::now();
    for (bound_list found; !terminated.expired(); co_await pause(held_poll_period)) {
        if (cluster_.view()->leaving != query.node) {
            held_since = clock::now();
            continue;
        }
        if (clock::now() >= held_since + timeout) query.limit = {};
        found = co_await list(query, std::vector<int>());
        const auto known = terminated.lock();
        if (!known) break;
        for (const auto& each : found.sessions) {
            const auto is_same = [&](const auto& other) { return each.is_same_session(other); };
            if (!each.is_terminated || std::ranges::any_of(*known, is_same)) continue;
            known->push_back(each);
            runtime::log::write(config::message_level::log, {},
                                {.message = "terminating a session that blocks the switchover",
                                 .detail = describe_bound_sessions({&each, 1}, query.node, 1, {})});
        }
    }
}

/// Lists the sessions of all watchdog nodes that cannot leave the primary. Does not ask
/// `unresponsive_nodes` again.
awaitable<bound_list> switchover_sessions::list(bound_query query,
                                                std::vector<int> unresponsive_nodes)
{
    bound_list all{.unresponsive_nodes = std::move(unresponsive_nodes)};
    const auto add = [&all](int node, session_list found) {
        if (found)
            std::ranges::move(*found, std::back_inserter(all.sessions));
        else
            all.unresponsive_nodes.push_back(node);
    };
    add(self_, co_await list_local(query, SIZE_MAX));
    if (!watchdog_) co_return all;
    for (const int peer : watchdog_->queries().serving_peers()) {
        if (std::ranges::count(all.unresponsive_nodes, peer) == 0)
            add(peer, co_await list_remote(peer, query));
    }
    co_return all;
}

/// Lists this process's sessions that cannot leave the primary, and terminates those that `query`
/// selects. Each worker receives the present state of the servers before it is asked.
awaitable<switchover_sessions::session_list> switchover_sessions::list_local(bound_query query,
                                                                             std::size_t count_max)
{
    run_checks_();  // the next list then shows their state, before any client is held
    const auto all = co_await cluster_.list_sessions();
    if (!all) co_return std::nullopt;
    const bool is_held = query.node >= 0 && cluster_.view()->leaving == query.node;
    query.terminates = query.terminates && is_held;
    auto found =
        select_bound_sessions(all->sessions, query, settings_->client_idle_limit_in_recovery);
    found.resize(std::min(found.size(), count_max));
    for (auto& each : found) {
        each.watchdog_node = self_;
        if (each.is_terminated) cluster_.signal_session(each.pid, session_signal::terminate);
    }
    if (is_held && !found.empty()) evict_idle_(query.node);
    co_return found;
}

awaitable<switchover_sessions::session_list> switchover_sessions::list_remote(int peer,
                                                                              bound_query query)
{
    std::vector<bound_session> found;
    for (;;) {
        const auto response =
            co_await watchdog_->queries().ask(peer, encode_bound_query(query), peer_response_limit);
        const auto page = decode_bound_page(response.value_or(""));
        if (!page) co_return std::nullopt;
        found.insert(found.end(), page->begin(), page->end());
        if (page->size() < bound_page_size || page->back().pid <= query.after_pid) co_return found;
        query.after_pid = page->back().pid;
    }
}

awaitable<std::string> switchover_sessions::answer_peer(std::string request)
{
    const auto query = decode_bound_query(request);
    if (!query) co_return "";
    const auto found = co_await list_local(*query, bound_page_size);
    co_return found ? encode_bound_page(*found) : "";
}

awaitable<> switchover_sessions::pause(clock::duration length)
{
    runtime::timer timer{home_, length};
    static_cast<void>(co_await timer.async_wait(runtime::tuple_token));
}

}  // namespace pgtorii::core
