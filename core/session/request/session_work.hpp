#pragma once

#include "core/base/always_assert.hpp"
#include "core/base/clock.hpp"
#include "core/commit/commit_tracker.hpp"
#include "core/prepared/portals.hpp"
#include "core/prepared/prepared_statements.hpp"
#include "core/prepared/request_names.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/worker.hpp"
#include "core/session/request/client_request.hpp"
#include "core/session/request/held_replies.hpp"
#include "core/session/request/pending_replies.hpp"
#include "core/session/request/pipeline.hpp"
#include "core/session/request/read_history.hpp"
#include "core/statistics/session_stats.hpp"
#include "core/statistics/statement_timer.hpp"
#include "protocol/pg_error.hpp"
#include "routing/rules/decision.hpp"
#include "routing/sql/statement_facts.hpp"
#include "routing/sql/statement_scan.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// Where an item, or a segment, may be served.
struct place {
    enum class kind : std::uint8_t { anywhere, balanced, main, at_node };
    kind what = kind::anywhere;
    int node = -1;
    routing::decision why{routing::target::balanced, routing::reason::read_balanced};

    /// Takes the wish of one more item of the segment into account. False: it can't be had in the
    /// same segment.
    bool narrow(const place& wish);
};

/// Where a request goes, and why.
struct request_route {
    int node = -1;
    routing::decision choice;
};

/// The time by which a session puts off some work: a BEGIN, a keepalive, a state check or the
/// release of its connections. Its end raises an event.
class postponement {
public:
    /// Starts the time unless it has begun. Returns true until it has passed.
    bool lasts(runtime::worker& loop, runtime::event_set& events, std::uint32_t event,
               clock::duration length)
    {
        if (!limit_) loop.arm(limit_.emplace(events, event), length);
        return is_running();
    }
    bool has_begun() const { return limit_.has_value(); }
    bool is_running() const { return limit_ && !limit_->has_passed(); }
    void reset() { limit_.reset(); }

private:
    std::optional<runtime::deadline> limit_;
};

/// What a session keeps of a request while it serves it. It is the worker's, and a session without
/// work has none: there are as many as requests under way, however many clients are idle.
struct session_work {
    session_work() = default;
    ~session_work() { stop_resting(); }
    session_work(const session_work&) = delete;
    session_work& operator=(const session_work&) = delete;

    /// Its session goes idle and leaves it in this place, where others may take it away.
    void rest_at(std::unique_ptr<session_work>*& place, std::unique_ptr<session_work>& owner)
    {
        place = &owner;
        resting_place_ = &place;
    }
    void stop_resting()
    {
        if (resting_place_) *std::exchange(resting_place_, nullptr) = nullptr;
    }

    client_request request;
    request_progress progress;
    std::unique_ptr<core::pipeline> pipeline;  ///< Null unless requests are sent ahead.
    held_replies held;
    core::retry_buffer retry_buffer{held};
    internal_replies internal;

    statement_timer timer;
    // These four last as long as the transaction.
    commit_tracker commit;
    read_history reads;

    standby_part standby;
    altered_tables::change altering;
    pending_statements pending;

    core::portals portals;

    prepared_ptr judged;  ///< The statement of the last item, and where it may go.
    place judged_place;
    request_names names;
    std::vector<prepared_ptr> needed_statements;  ///< That it names in SQL.
    /// The IDs of statements that could not be prepared before the request. Their result types are
    /// unverified, so the request must fail where it first uses one.
    std::vector<std::uint64_t> unpreparable_statements;

    clock::time_point transaction_began{};  ///< While there is one.
    postponement postponed;
    bool is_timeout_suspended = false;  ///< See suspend_idle_timeout().
    bool is_terminated_by_sql = false;  ///< Another session has called pg_terminate_backend().
    /// A message for a standby's portal goes to the primary to be refused: see is_still_failed().
    bool refuses_portal = false;

    unsigned lookup_count = 0;  ///< Catalog lookups that the open transaction has waited for.
    /// Of a Query that is passed on as it comes.
    std::optional<routing::statement_scan> long_text;
    /// The beginning of the present Query's text, for those who ask what runs.
    std::string query_text;
    std::string effects_text;  ///< The Query's text, when its statements change the session.

    /// What a server said when it ended a link that the session can do without.
    std::unique_ptr<protocol::pg_error> lost_error;
    std::size_t drained_bytes = 0;  ///< Read from links since the client has gone.

    /// The beginning of the text that was sent last. Valid until the next request.
    std::string_view running_statement() const;
    /// A session may go idle without it.
    bool is_done() const { return portals.is_empty(); }
    /// Makes it as new, for another session, but keeps memory that the next one will use.
    void clear();

private:
    std::unique_ptr<session_work>** resting_place_ = nullptr;
};

/// Returns true if requests have been sent behind the current one.
inline bool has_queued(const session_work& work)
{
    return work.pipeline && !work.pipeline->queued().empty();
}

/// How a request ended. Each stage that can end a request returns one of these.
enum class request_outcome : std::uint8_t {
    pending,           ///< The request goes on to the next stage.
    answered,          ///< A server has answered it, possibly with an error.
    answered_locally,  ///< It was a command of pgtorii, or needed no server.
    cache_hit,
    refused,          ///< It was not sent: canceled, or no server connection was available.
    connection_lost,  ///< Its server connection was lost, and the client has received an error.
    session_ended,    ///< The client is gone or has received a FATAL error.
};

constexpr std::string_view name_of(request_outcome outcome)
{
    switch (outcome) {
    case request_outcome::pending: return "pending";
    case request_outcome::answered: return "answered";
    case request_outcome::answered_locally: return "answered locally";
    case request_outcome::cache_hit: return "cache hit";
    case request_outcome::refused: return "refused";
    case request_outcome::connection_lost: return "connection lost";
    case request_outcome::session_ended: return "session ended";
    }
    return {};
}

/// Holds the outcome of a request, for the statistics and the log. The analysis of its SQL is in
/// client_request::facts, and the SQLSTATE is client::last_sqlstate().
struct request_result {
    request_outcome outcome = request_outcome::pending;
    request_route route;
    bool was_in_transaction = false;  ///< At the time the request was sent.
    std::optional<request_timer>
        stopwatch;  ///< Measures the time since the request was sent to a server.

    bool is_pending() const { return outcome == request_outcome::pending; }
    /// Sets the outcome that a stage has returned. A request ends only once.
    void take(request_outcome stage_outcome)
    {
        always_assert(is_pending());
        outcome = stage_outcome;
    }
};

}  // namespace pgtorii::core
