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

/// Where a message, or a segment, may be served.
struct place {
    enum class kind : std::uint8_t { anywhere, balanced, main, at_node };
    kind what = kind::anywhere;
    int node = -1;
    routing::decision why{routing::target::balanced, routing::reason::read_balanced};

    /// Adds the requirement of one more message. Returns false if that needs another segment.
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

/// Holds the state that a session needs only during a request or a transaction. The worker lends
/// it, so that idle clients cost no memory for it.
struct session_work {
    session_work() = default;
    ~session_work() { stop_resting(); }
    session_work(const session_work&) = delete;
    session_work& operator=(const session_work&) = delete;

    /// Registers `owner` in `place`, from where the worker may reclaim it while the session is
    /// idle.
    void rest_at(std::unique_ptr<session_work>*& place, std::unique_ptr<session_work>& owner)
    {
        place = &owner;
        resting_place_ = &place;
    }
    void stop_resting()
    {
        if (resting_place_) *std::exchange(resting_place_, nullptr) = nullptr;
    }

    // The current request, and those that were sent behind it.
    client_request request;
    request_progress progress;
    std::unique_ptr<core::pipeline> pipeline;  ///< Null unless requests are sent ahead.
    statement_timer timer;

    // Its statements.
    request_names names;
    prepared_ptr judged;  ///< The statement that was routed last.
    place judged_place;
    std::vector<prepared_ptr> needed_statements;  ///< The prepared statements that its SQL names.
    /// The IDs of statements that could not be prepared before the request. Their result types are
    /// unverified, so the request must fail where it first uses one.
    std::vector<std::uint64_t> unpreparable_statements;
    /// A message for a standby's portal goes to the primary to be refused: see is_still_failed().
    bool refuses_portal = false;
    std::optional<routing::statement_scan> long_text;  ///< Scans a Query that is streamed.
    std::string query_text;                            ///< The beginning of a Query, for SHOW.
    std::string effects_text;  ///< The whole Query, if its statements change the session.
    settings_by_name_ptr effects_read_under;  ///< The settings under which the server has read it.

    // Its replies.
    pending_statements pending;
    held_replies held;
    core::retry_buffer retry_buffer{held};
    internal_replies internal;
    /// The FATAL error with which a server has closed a connection, until the loss is handled.
    std::unique_ptr<protocol::pg_error> lost_error;
    std::size_t drained_bytes = 0;      ///< The replies that were read after the client had left.
    bool is_terminated_by_sql = false;  ///< Another session has called pg_terminate_backend().

    // Its transaction.
    core::portals portals;
    commit_tracker commit;
    read_history reads;
    standby_part standby;
    altered_tables::change altering;
    clock::time_point transaction_began{};
    unsigned lookup_count = 0;  ///< The catalog lookups that it has waited for.
    postponement postponed;
    bool is_timeout_suspended = false;  ///< See suspend_idle_timeout().

    /// Returns the beginning of the text that was sent last. Valid until the next request.
    std::string_view running_statement() const;
    /// Returns true if a session outside a transaction can do without this object.
    bool is_done() const { return portals.is_empty(); }
    /// Prepares it for another session, and keeps small buffers.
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
    bool was_in_transaction = false;         ///< At the time the request was sent.
    std::optional<request_timer> stopwatch;  ///< Runs from the time it was sent.

    bool is_pending() const { return outcome == request_outcome::pending; }
    /// Sets the outcome that a stage has returned. A request ends only once.
    void take(request_outcome stage_outcome)
    {
        always_assert(is_pending());
        outcome = stage_outcome;
    }
};

}  // namespace pgtorii::core
