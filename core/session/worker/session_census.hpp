#pragma once

#include "core/session/request/process_id_rewrite.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "core/statistics/census.hpp"

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <vector>

namespace pgtorii::core {

struct process_services;

/// A worker that does not answer in this time is stuck.
inline constexpr std::chrono::seconds census_wait_limit{10};

/// A census under way: every worker hands in the facts of its own sessions, and the last one tells
/// the asker. Nothing is kept up to date for it, and nothing locked: an
/// unasked session costs nothing. It may outlive the asker.
class census_taking {
public:
    explicit census_taking(int worker_count);

    /// Once for each worker, on any thread. True: it was the last one.
    bool hand_in(int worker, std::vector<session_facts> sessions, query_report queries = {});
    /// All have handed in, and collect() may be called. Any thread.
    bool is_complete() const { return missing_count_.load(std::memory_order_acquire) == 0; }
    /// The sessions of all workers, the oldest first. Once.
    std::vector<session_facts> collect();
    /// The query statistics of each worker. Once.
    std::vector<query_report> collect_queries() { return std::move(queries_); }

private:
    std::vector<std::vector<session_facts>> parts_;  // by worker: each writes its own
    std::vector<query_report> queries_;              // likewise
    std::atomic<int> missing_count_;
};

/// Asks all workers. The one that answers last runs `on_complete`. Any thread.
std::shared_ptr<census_taking> start_census(const process_services& services,
                                            const std::function<void()>& on_complete,
                                            census_scope scope);

/// A request to the worker of another session. Only the requesting worker uses this object.
struct session_inquiry {
    bool is_answered = false;
    std::optional<session_process> session;  ///< Nullopt if the session has ended.
};
using inquiry_ptr = std::shared_ptr<const session_inquiry>;

/// Asks the worker of a session to describe it, after a signal if one is given. The answer wakes
/// the asking session with event_session_list.
inquiry_ptr ask_session(const process_services& services, session_key asker, session_key target,
                        std::optional<session_signal> signal = {});

/// Resets the query statistics of all workers, before any later census. Any thread.
void reset_query_statistics(const process_services& services);

}  // namespace pgtorii::core
