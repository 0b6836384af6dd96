#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "routing/caching.hpp"

#include <cstdint>
#include <optional>
#include <string_view>

namespace pgtorii::core {

/// A read as a client asks for it. All that it points to belongs to the unit at hand, and its texts
/// are in the client's input.
struct cacheable_read {
    const routing::query_facts_ptr* facts = nullptr;
    std::string_view sql{};
    const prepared_statement* statement =
        nullptr;                   ///< Of the extended protocol; null: the simple one.
    std::string_view arguments{};  ///< Bind behind its names: parameters and formats.
    bool wants_description = true;
};

/// The single SELECT that the unit at hand is. Nothing: it is something else, or asks for a part.
std::optional<cacheable_read> cacheable_read_of(const client& client, const unit_at_work& work,
                                                const unit& what);
/// Whether its result depends, as far as the session goes, on nothing but what key_of() tells.
routing::cache_refusal judge_session(local_parts session, const cacheable_read& read);
/// What stands behind the session's settings at that node; server_link tells the values. Where it
/// has no link, those of the one that it would get.
std::uint64_t defaults_at(const client& client, const lease& lease, int node);
/// Whose the result is. Valid until the next call on this worker.
std::string_view key_of(const client& client, session_record& record, const cacheable_read& read,
                        std::uint64_t defaults);
/// Answers it as a server would have. False: the client wants a description, and there is none.
bool build_cached_reply(local_parts session, const cacheable_read& read,
                        const cached_result& known);
/// What has been answered so is no server's any more.
void send_cached_reply(client& client, const unit& what, const cacheable_read& read);

}  // namespace pgtorii::core
