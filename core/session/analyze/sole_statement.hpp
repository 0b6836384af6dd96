#pragma once

#include "core/session/parts/session_state.hpp"

#include <optional>
#include <span>
#include <string_view>

// Recognizes requests that run one statement, and answers transaction control in place of a server.

namespace pgtorii::core {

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
