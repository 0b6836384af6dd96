#pragma once

#include "core/session/parts/session_state.hpp"

#include <cstdint>
#include <span>
#include <string_view>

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

}  // namespace pgtorii::core
