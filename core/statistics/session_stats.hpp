#pragma once

#include "core/base/counters.hpp"
#include "core/commit/commit_rule.hpp"
#include "core/statistics/census.hpp"
#include "core/statistics/node_counters.hpp"
#include "core/statistics/server_time.hpp"
#include "routing/rules/decision.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

using activity_counters = std::array<relaxed_counter, 5>;  ///< By session_activity.

/// The limits for which a client can be rejected.
enum class client_limit : std::uint8_t { total, login, user, database };

constexpr std::string_view parameter_of(client_limit limit)
{
    constexpr std::array names{"max_client_connections", "login_count_max",
                               "user_client_limit_list", "database_client_limit_list"};
    return names[static_cast<std::size_t>(limit)];
}

/// The outcome of a client's cancel request.
enum class cancel_result : std::uint8_t { local, forwarded, unknown, failed, throttled };
inline constexpr std::array cancel_result_names{"local", "forwarded", "unknown", "failed",
                                                "throttled"};

/// The outcome of reading the PROXY protocol header of a connection.
enum class proxy_header_result : std::uint8_t { proxied, local, missing, invalid, unexpected };
inline constexpr std::array proxy_result_names{"proxied", "local", "missing", "invalid",
                                               "unexpected"};

/// The statistics of one worker's sessions. Only that worker writes them; any thread may read.
struct alignas(64) worker_stats {
    /// Stands for the servers of all defined names.
    static constexpr int defined_node = node_counters::node_count_max;

    activity_counters sessions;     ///< Only sessions that have not logged in; see pool_stats.
    duration_histogram slot_waits;  ///< How long sessions have waited for a pool slot.
    /// The durations of requests on the servers, by node and routing::target.
    std::array<std::array<duration_histogram, 2>, defined_node + 1> request_times;
    std::array<relaxed_counter, defined_node + 1> busy;  ///< Requests in progress, by node.
    /// Requests by routing::reason. The size assumes that local_command is the last reason.
    std::array<relaxed_counter, static_cast<std::size_t>(routing::reason::local_command) + 1>
        reasons;
    server_time_counters statement_time;
    relaxed_counter parsed_statements;  ///< Those that routing::fact_cache did not have.
    std::array<relaxed_counter, 3> interrupted_commits;  ///< By commit_outcome.
    std::array<relaxed_counter, 4> rejected_clients;     ///< By client_limit.
    std::array<relaxed_counter, cancel_result_names.size()> cancel_requests;
    std::array<relaxed_counter, proxy_result_names.size()> proxy_headers;

    relaxed_counter& rejected_by(client_limit limit)
    {
        return rejected_clients[static_cast<std::size_t>(limit)];
    }
    relaxed_counter& of(cancel_result what)
    {
        return cancel_requests[static_cast<std::size_t>(what)];
    }
    relaxed_counter& of(proxy_header_result what)
    {
        return proxy_headers[static_cast<std::size_t>(what)];
    }
    relaxed_counter& of(session_activity what) { return sessions[static_cast<std::size_t>(what)]; }
};

/// Times one request, and counts it as in progress on its first node while this object exists.
class request_timer {
public:
    request_timer(worker_stats& stats, int node, routing::decision why, clock::time_point now)
        : busy_(stats.busy.at(static_cast<std::size_t>(node))),
          durations_(stats.request_times[static_cast<std::size_t>(node)].at(
              static_cast<std::size_t>(why.target))),
          began_(now)
    {
        busy_.add();
        stats.reasons[static_cast<std::size_t>(why.reason)].add();
    }
    ~request_timer() { busy_.take(); }
    request_timer(const request_timer&) = delete;
    request_timer& operator=(const request_timer&) = delete;

    /// Records the duration of the completed request.
    void finish(clock::time_point now) { durations_.add(now - began_); }
    clock::time_point began() const { return began_; }

private:
    relaxed_counter& busy_;
    duration_histogram& durations_;
    clock::time_point began_;
};

/// The statistics of one database and user on one worker. As in PgBouncer's SHOW STATS, each
/// ReadyForQuery counts as one query.
struct alignas(64) pool_stats {
    activity_counters sessions;
    relaxed_counter transactions;
    relaxed_counter queries;
    relaxed_counter received_bytes;  ///< From clients.
    relaxed_counter sent_bytes;
    relaxed_counter transaction_time;  ///< The three times are in microseconds.
    relaxed_counter query_time;
    relaxed_counter wait_time;
};

/// A snapshot of one database's statistics, summed over all workers and users.
struct database_counts {
    std::string name;
    std::uint64_t transactions = 0;
    std::uint64_t queries = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    std::chrono::microseconds transaction_time{};
    std::chrono::microseconds query_time{};
    std::chrono::microseconds wait_time{};
};

/// A snapshot of the statistics of one database and user, summed over all workers.
struct pool_counts {
    std::string user;
    database_counts totals;
    std::array<std::uint64_t, 5> sessions{};  ///< By session_activity.
};

/// The server time of a period that lasts until now.
struct server_time_period {
    server_time time;
    std::chrono::system_clock::time_point since = std::chrono::system_clock::now();
};

/// The statistics of all sessions since startup. Any thread.
class session_stats {
public:
    explicit session_stats(int worker_count);

    worker_stats& of_worker(int worker) { return *workers_[static_cast<std::size_t>(worker)]; }
    /// Returns the counters for a session that has logged in, which live as long as this object.
    /// Databases beyond database_count_max share the counters of the name "", and so do the users
    /// of a database beyond pool_count_max pools.
    pool_stats& of_pool(std::string_view database, std::string_view user, int worker);
    static constexpr std::size_t database_count_max = 1'000;
    static constexpr std::size_t pool_count_max = 1'000;

    std::uint64_t session_count(session_activity what) const;
    duration_counts slot_waits() const;
    /// Returns the durations of requests. `where` must be `primary` or `balanced`.
    duration_counts request_times(int node, routing::target where) const;
    std::uint64_t busy_count(int node) const;
    /// Returns the number of requests that were routed for this reason.
    std::uint64_t reason_count(routing::reason why) const;
    std::uint64_t parsed_statement_count() const;
    /// Returns the server time since startup.
    server_time total_server_time() const;
    /// Returns the server time since the last call of restart_server_time(), or else since startup.
    server_time_period recent_server_time() const;
    void restart_server_time();
    /// Returns how many interrupted commits resolve_commits has given this final outcome.
    std::uint64_t commit_count(commit_outcome outcome) const;
    std::uint64_t rejected_count(client_limit limit) const;
    std::uint64_t count_of(cancel_result what) const;
    std::uint64_t count_of(proxy_header_result what) const;
    /// The result is sorted by name.
    std::vector<database_counts> databases() const;
    /// The result is sorted by database and user.
    std::vector<pool_counts> pools() const;

private:
    std::vector<std::unique_ptr<worker_stats>> workers_;
    mutable std::mutex mutex_;  // protects the map, whose elements have stable addresses
    using by_user = std::map<std::string, std::unique_ptr<pool_stats[]>, std::less<>>;
    std::map<std::string, by_user, std::less<>> databases_;  // each array is by worker
    std::size_t pool_count_ = 0;
    server_time_period restart_;  // the total at the last restart; also protected by mutex_
};

}  // namespace pgtorii::core
