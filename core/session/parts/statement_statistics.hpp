#pragma once

#include "core/session/parts/client.hpp"
#include "core/session/parts/session_record.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/request/session_work.hpp"

#include <cstdint>
#include <string>
#include <string_view>

// Times a client's statements for SHOW POOL_QUERIES and log_min_duration_statement.

namespace pgtorii::core {

/// The node that runs a statement, and how the statistics classify the execution.
struct statement_target {
    int node = -1;
    execution_kind counts_as = execution_kind::local;

    time_account account_of(const routing::statement_facts& facts) const
    {
        if (counts_as == execution_kind::standby) return time_account::standby;
        if (counts_as > execution_kind::standby) return time_account::no_server;
        return account_on_primary(facts, static_cast<routing::reason>(counts_as));
    }
};

inline statement_target target_on(int node, int main_node, routing::reason reason)
{
    return {node, node == main_node ? on_primary(reason) : execution_kind::standby};
}

inline bool logs_durations(const client& client)
{
    return client.settings->log_min_duration_statement.count() >= 0;
}

inline bool times_statements(const client& client)
{
    return client.worker.times_statements || client.changed;
}

/// Times a single-statement request on the timer's fast path. Returns false if the caller must use
/// time_query() or time_execute().
[[gnu::always_inline]] inline bool time_single_statement(const client& client, session_work& work,
                                                         const routing::query_facts& facts,
                                                         statement_target target)
{
    if (!facts.is_self_contained || logs_durations(client)) return false;
    auto entry = client.worker.queries.find_recent({facts.first().fingerprint, client.query_owner});
    if (!entry) return false;
    work.timer.add_sole(std::move(entry), target.counts_as, target.account_of(facts.first()),
                        client.worker.loop.now());
    return true;
}
/// Starts timing a Query that is about to be sent. Its analysis is `work.request.facts`.
void time_query(const client& client, const session_record& record, session_work& work,
                std::string_view sql, statement_target target);
/// Starts timing a Parse, Bind or Execute that is about to be sent.
void time_message(const client& client, const session_record& record, session_work& work,
                  const request_message& item, int node, int main_node);

/// Returns the row count at the end of a CommandComplete, or zero.
inline std::uint64_t rows_in(std::string_view completion)
{
    if (completion.size() < 3) return 0;
    const auto digit_at = [&](std::size_t at) {
        return static_cast<unsigned char>(completion[at] - '0');
    };
    auto at = completion.size() - 2;  // the last byte ends the tag
    std::uint64_t rows = digit_at(at);
    if (rows > 9) return 0;
    for (std::uint64_t factor = 10; digit_at(--at) <= 9 && at > 0; factor *= 10)
        rows += digit_at(at) * factor;
    return rows;
}

/// A server has ended the request. Logs and counts the statements that it has answered.
void note_ready(client& client, statement_timer& timer);
/// A server has completed a statement of the client, or suspended its portal.
void note_completion(client& client, session_work& work, std::uint64_t rows);
/// A server has completed a Parse or Bind of the client.
inline void note_preparation(client& client, session_work& work, statement_timer::part which)
{
    if (!work.timer.is_empty() && work.timer.next() && work.timer.next()->part == which)
        note_completion(client, work, 0);
}
/// A server has sent the client an error. `subject` is the statement of a Parse or Bind that has
/// failed, or null.
void note_failure(client& client, const session_record& record, session_work& work,
                  const prepared_ptr& subject);
/// Counts and logs a statement that has been answered without a server.
void record_without_server(client& client, const session_record& record, session_work& work,
                           std::string_view sql, execution_kind kind, std::uint64_t rows);
/// Counts an error for the request at the head of the client's input, which will not be sent.
void record_refusal(const client& client, const session_record& record);
/// Stops timing the statements that a request has left unanswered.
void end_timing(client& client, statement_timer& timer, bool has_failed);

/// Returns the beginning of the running statement. In a pipeline that can be any of the unanswered
/// ones, so they are joined.
std::string unanswered_text(const session_work& work);
/// Returns the text of the request at the head of the client's input, apart from a leading BEGIN.
std::string_view unsent_text(const client& client, const session_record& record);

// Logs the messages that a session receives from servers, and the statements that it sends.

/// Logs a server's messages for log_backend_messages, except replies to internal queries.
void log_replies(client& client, const session_work& work, server_connection& server,
                 std::span<const std::byte> bytes);
/// Reports a statement for log_per_node_statement and notice_per_node_statement.
void write_node_statement(client& client, const session_work& work, const server_connection& server,
                          std::string_view prefix, std::string_view text);
inline void log_node_statement(client& client, const session_work& work,
                               const server_connection& server, std::string_view prefix,
                               std::string_view text)
{
    const auto& settings = *client.settings;
    if (settings.log_per_node_statement || settings.notice_per_node_statement)
        write_node_statement(client, work, server, prefix, text);
}

}  // namespace pgtorii::core
