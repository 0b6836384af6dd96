#include "core/statistics/session_stats.hpp"

namespace pgtorii::core {

namespace {

void add_stats(database_counts& sum, const pool_stats& more)
{
    sum.transactions += more.transactions.get();
    sum.queries += more.queries.get();
    sum.received_bytes += more.received_bytes.get();
    sum.sent_bytes += more.sent_bytes.get();
    sum.transaction_time += std::chrono::microseconds{more.transaction_time.get()};
    sum.query_time += std::chrono::microseconds{more.query_time.get()};
    sum.wait_time += std::chrono::microseconds{more.wait_time.get()};
}

}  // namespace

session_stats::session_stats(int worker_count)
{
    for (int i = 0; i < worker_count; ++i) workers_.push_back(std::make_unique<worker_stats>());
}

pool_stats& session_stats::of_pool(std::string_view database, std::string_view user, int worker)
{
    const std::lock_guard guard{mutex_};
    auto users = databases_.find(database);
    if (users == databases_.end()) {
        if (databases_.size() >= database_count_max) database = {};
        users = databases_.try_emplace(std::string{database}).first;
    }
    auto found = users->second.find(user);
    if (found == users->second.end()) {
        if (pool_count_ >= pool_count_max) user = {};
        found = users->second.try_emplace(std::string{user}).first;
    }
    if (!found->second) {
        found->second = std::make_unique<pool_stats[]>(workers_.size());
        ++pool_count_;
    }
    return found->second[static_cast<std::size_t>(worker)];
}

std::uint64_t session_stats::session_count(session_activity what) const
{
    const auto index = static_cast<std::size_t>(what);
    std::uint64_t all = 0;
    for (const auto& each : workers_) all += each->sessions[index].get();
    const std::lock_guard guard{mutex_};
    for (const auto& [database, users] : databases_) {
        for (const auto& [user, per_worker] : users) {
            for (std::size_t i = 0; i < workers_.size(); ++i)
                all += per_worker[i].sessions[index].get();
        }
    }
    return all;
}

duration_counts session_stats::slot_waits() const
{
    duration_counts all;
    for (const auto& each : workers_) all += each->slot_waits.get();
    return all;
}

duration_counts session_stats::request_times(int node, routing::target where) const
{
    duration_counts all;
    for (const auto& each : workers_) {
        all += each->request_times.at(static_cast<std::size_t>(node))
                   .at(static_cast<std::size_t>(where))
                   .get();
    }
    return all;
}

std::uint64_t session_stats::busy_count(int node) const
{
    std::uint64_t all = 0;
    for (const auto& each : workers_) all += each->busy.at(static_cast<std::size_t>(node)).get();
    return all;
}

std::uint64_t session_stats::rejected_count(client_limit limit) const
{
    std::uint64_t sum = 0;
    for (const auto& each : workers_) sum += each->rejected_by(limit).get();
    return sum;
}

std::uint64_t session_stats::count_of(cancel_result what) const
{
    std::uint64_t sum = 0;
    for (const auto& each : workers_) sum += each->of(what).get();
    return sum;
}

std::uint64_t session_stats::count_of(proxy_header_result what) const
{
    std::uint64_t sum = 0;
    for (const auto& each : workers_) sum += each->of(what).get();
    return sum;
}

std::uint64_t session_stats::commit_count(commit_outcome outcome) const
{
    std::uint64_t sum = 0;
    for (const auto& each : workers_)
        sum += each->interrupted_commits.at(static_cast<std::size_t>(outcome)).get();
    return sum;
}

std::uint64_t session_stats::reason_count(routing::reason why) const
{
    std::uint64_t all = 0;
    for (const auto& each : workers_) all += each->reasons[static_cast<std::size_t>(why)].get();
    return all;
}

std::uint64_t session_stats::parsed_statement_count() const
{
    std::uint64_t all = 0;
    for (const auto& each : workers_) all += each->parsed_statements.get();
    return all;
}

server_time session_stats::total_server_time() const
{
    server_time sum;
    for (const auto& each : workers_) each->statement_time.add_to(sum);
    return sum;
}

server_time_period session_stats::recent_server_time() const
{
    const std::lock_guard guard{mutex_};
    server_time_period recent{.time = total_server_time(), .since = restart_.since};
    recent.time -= restart_.time;
    return recent;
}

void session_stats::restart_server_time()
{
    const std::lock_guard guard{mutex_};
    restart_ = {.time = total_server_time()};
}

std::vector<database_counts> session_stats::databases() const
{
    const std::lock_guard guard{mutex_};
    std::vector<database_counts> all;
    for (const auto& [name, users] : databases_) {
        auto& sum = all.emplace_back(database_counts{.name = name});
        for (const auto& [user, per_worker] : users) {
            for (std::size_t i = 0; i < workers_.size(); ++i) add_stats(sum, per_worker[i]);
        }
    }
    return all;
}

std::vector<pool_counts> session_stats::pools() const
{
    const std::lock_guard guard{mutex_};
    std::vector<pool_counts> all;
    for (const auto& [name, users] : databases_) {
        for (const auto& [user, per_worker] : users) {
            auto& sum = all.emplace_back(pool_counts{.user = user, .totals = {.name = name}});
            for (std::size_t i = 0; i < workers_.size(); ++i) {
                add_stats(sum.totals, per_worker[i]);
                for (std::size_t state = 0; state < sum.sessions.size(); ++state)
                    sum.sessions[state] += per_worker[i].sessions[state].get();
            }
        }
    }
    return all;
}

}  // namespace pgtorii::core
