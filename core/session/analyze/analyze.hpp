#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/session_state.hpp"
#include "routing/sql/fact_cache.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <unordered_map>

// The second stage: analyzes a request without contacting a server.

namespace pgtorii::core {

/// The result of analyze_request(). The details are in the state of the current request
/// (`session_work`).
struct analyzed_request {
    enum class kind : std::uint8_t {
        query,       ///< A Query. client_request::facts describes `sql`.
        long_query,  ///< A Query that is longer than long_statement_size_max.
        /// One self-contained statement, as drivers send it: [Parse] Bind [Describe]
        /// Execute Sync with the unnamed portal. Its messages are in client_request::items.
        single_statement,
        /// Other extended messages. The router decodes them one by one, because their routes decide
        /// where a segment (the part of a request for one node) ends.
        messages,
    };
    kind what;
    std::string_view sql{};  ///< Points into the client's input.
};

/// Analyzes a request, or the next segment (the part for one node) of the current one. May be
/// called again after a wait.
analyzed_request analyze_request(session_state& session, const request_framing& framing);
/// Analyzes a complete pipelined request that follows the current one. The result goes to `items`,
/// `facts` and `way` of session.work(), which must be empty. Returns its text, or nullopt unless it
/// is a Query or a single statement.
std::optional<std::string_view> analyze_ahead(session_state& session,
                                              const request_framing& framing);

/// Returns the text of the Query that begins `messages`, or nullopt if there is none or it is
/// incomplete.
std::optional<std::string_view> whole_query_text(std::span<const std::byte> messages);

/// Returns true if the client's next message is a Query with a command that pgtorii answers itself.
bool is_command_query(const client& client);

/// Parses SQL, or finds its cached analysis, and stores the result in the current request.
const routing::query_facts_ptr& analyze(const client& client, session_work& work,
                                        std::string_view sql);
/// Records the prepared statements that a Query inside an extended request names, for replay.
void require_statements_of_query(session_state& session);

/// A longer statement is analyzed on a background thread, because it would keep the worker from its
/// other clients too long.
inline constexpr std::size_t inline_analysis_bytes_max = 256UL * 1024;

/// Analyzes the long Query or Parse of a request on a background thread. The worker's cache of
/// analyses knows the text as long as the result lives. If that is null, the worker analyzes the
/// text itself.
runtime::task<std::shared_ptr<const routing::analyzed_text>>
analyze_long_statement(client& client, std::size_t request_bytes);

/// Every client keeps the text of its unnamed statement, though drivers replace it after one use.
/// Drops a long one that the request has run, if these texts take too much memory.
void release_long_statement(session_state& session);

/// Lists the statements of a request from its messages, as far as they have arrived. Unlike the
/// analysis, it changes nothing in the session, and looks beyond the first segment.
class request_outline {
public:
    /// A Parse, a Bind, an Execute, a Query or a FunctionCall.
    struct entry {
        routing::query_facts_ptr facts;  ///< Null if unknown, or too long to be analyzed at once.
        std::string_view long_text{};    ///< The text, if it is too long.
        bool is_executed = true;         ///< False for a Parse or a Bind.
    };

    /// `messages` must stay valid, and may go on after the request.
    request_outline(const client& owner, const session_record& record,
                    std::span<const std::byte> messages)
        : client_(owner),
          record_(record),
          messages_(messages)
    {
    }

    /// Returns nullopt at the end of the request, or of its complete messages.
    std::optional<entry> next();
    /// Like next(), but skips Parse and Bind.
    std::optional<entry> next_executed();
    /// Returns the length of the messages read so far.
    std::size_t offset() const { return offset_; }
    /// Returns true if the request's last message has been read.
    bool has_ended() const { return has_ended_; }

private:
    entry analyze(std::string_view sql) const;
    entry statement_named(std::string_view name) const;

    const client& client_;
    const session_record& record_;
    std::span<const std::byte> messages_;
    std::size_t offset_ = 0;
    bool has_ended_ = false;
    std::unordered_map<std::string_view, entry> statements_;
    std::unordered_map<std::string_view, entry> portals_;
};

/// Returns what follows the leading Close messages.
std::span<const std::byte> skip_closes(std::span<const std::byte> messages);

/// Returns true if the request consists of Close messages, and a Query follows without a Sync.
/// pgjdbc closes its portals that way.
bool is_close_before_query(std::span<const std::byte> messages, const request_framing& framing);

// Recognizes requests that run one statement, and answers transaction control in place of a server.

/// The only statement of a request.
struct sole_statement {
    const routing::query_facts_ptr& facts;
    std::string_view sql;
    std::span<const routing::assignment> assignments;
    bool has_parameters = false;
};

/// Returns the only statement of the analyzed request, whose messages `input` begins with. Accepts
/// a Query, or [Parse] Bind [Describe] Execute Sync with the unnamed portal.
std::optional<sole_statement> sole_statement_of(std::span<const std::byte> input,
                                                const session_work& work,
                                                const request_framing& framing);
/// Returns false if a server might refuse the statement, for its parameters or its encoding.
bool is_certain_to_succeed(const sole_statement& statement);
std::string_view tag_of_begin(const sole_statement& begin);
/// Builds a server's replies to a sole statement without rows, up to CommandComplete.
void add_completion(session_state& session, std::string_view tag);

}  // namespace pgtorii::core
