#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/request/session_work.hpp"
#include "routing/rules/caching.hpp"

#include <cstdint>
#include <optional>
#include <string_view>

// The fourth stage: answers a request without a server, if that is possible.

namespace pgtorii::core {

/// Answers SHOW POOL_*, PGPOOL ..., EXPLAIN (ROUTE), and requests that need no server.
runtime::task<request_outcome> answer_command(session_state& session,
                                              const request_framing& framing);

// Answers requests that need no server. The command is in client_request::facts: SHOW POOL_*,
// PGPOOL ... or EXPLAIN (ROUTE).

using command_error = std::optional<protocol::pg_error>;

/// Answers a Query that is a command or DEALLOCATE, or a request of only Close and Sync.
void answer_locally(session_state& session, const request_framing& framing, const census& snapshot);

// Answers SHOW POOL_*, PGPOOL ... and EXPLAIN (ROUTE) in the extended protocol. Their statements
// and portals have names in the session like any others, but no server has them.

/// Answers the leading messages of `framing` that belong to commands, at most up to one Execute. No
/// server may owe the client a reply. Returns false if the client has received an error or is gone.
runtime::task<bool> answer_command_messages(session_state& session, const request_framing& framing);
/// Answers the client's next message, for which is_command_query() holds, inside an extended
/// request. A Sync or an empty Query takes its place, to end that request. The result is as above.
runtime::task<bool> answer_command_query(session_state& session);

/// Answers the messages of pgtorii commands at the start of a request, and also its Sync if that
/// comes next. Returns `pending` if the request continues; its rest is then served like a new
/// request.
runtime::task<request_outcome> answer_leading_command(session_state& session,
                                                      const request_framing& framing);

// The keys and replies of the query cache, for cached_reads.

/// Describes a read for the query cache. Its pointers belong to the current request, and its texts
/// are in the client's input.
struct cacheable_read {
    const routing::query_facts_ptr* facts = nullptr;
    std::string_view sql{};
    const prepared_statement* statement = nullptr;  ///< Null in the simple protocol.
    std::string_view arguments{};                   ///< The parameters and formats of the Bind.
    bool wants_description = true;
    bool describes_statement = false;  ///< The description includes the parameter types.
    bool is_parsed_now = true;         ///< The request has the text, and not only a Bind.
    bool needs_types = false;          ///< The session needs the inferred parameter types, too.
    bool has_named_portal = false;
};

/// Returns nullopt unless the current request is a single SELECT that fetches all its rows.
std::optional<cacheable_read> cacheable_read_of(const client& client, const session_work& work,
                                                const request_framing& framing);
/// Returns `none` if the cache key covers all session state that the result depends on, else the
/// reason.
routing::cache_refusal check_session_cacheable(session_state& session, const cacheable_read& read);
/// Returns the cache key of a read. It ends with pool::cache_version. The view is valid until the
/// next call on this worker.
/// It is empty if the catalog facts of the read are not known.
std::string_view cache_key_of(session_state& session, const cacheable_read& read);
/// Adds the types from an internal Describe to the result of the current request, so that a Parse
/// that is answered from the cache learns them, too.
void add_parameter_types(const session_work& work, cached_result& result);
/// Builds the reply that a server would send. Returns false if a wanted description is not cached.
bool build_cached_reply(session_state& session, const cacheable_read& read,
                        const cached_result& cached);
/// Sends the reply built from the cache, and removes the answered messages from the client's input.
/// The Sync of a request that has begun on a server stays there.
void send_cached_reply(session_state& session, const request_framing& framing,
                       const cacheable_read& read);

/// Returns why a query's result does or does not come from the cache, for EXPLAIN (ROUTE).
std::string explain_caching(session_state& session, const routing::query_facts_ptr& facts,
                            std::string_view sql);

}  // namespace pgtorii::core
