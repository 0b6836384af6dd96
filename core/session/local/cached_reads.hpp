#pragma once

#include "core/session/local/cacheable_read.hpp"

#include <string>
#include <string_view>

namespace pgtorii::core {

/// Answers the unit at hand from the cache, without a link or a turn. False: a server has to, and
/// its answer is recorded if it may be kept. `route`: where it would go.
bool answer_from_cache(local_parts session, const unit& what, const unit_route& route);
/// The unit at hand has been answered to its end: keeps what was recorded, if this link is one that
/// was judged.
void keep_recorded(const client& client, cache_state& caching, const unit_at_work& work,
                   const server_link& link);
/// Why the result of a text comes from the cache, or doesn't: for EXPLAIN (ROUTE).
std::string explain_caching(local_parts session, const routing::query_facts_ptr& facts,
                            std::string_view sql);

// What it is made of.

/// `catalog`: not null if nothing speaks against it.
struct judged_read {
    routing::cache_refusal why = routing::cache_refusal::none;
    const routing::catalog_facts* catalog = nullptr;
};
judged_read judge_read(analysis_parts session, const cacheable_read& read);
/// Who would get the answer of that node.
struct wanted_read {
    std::string key;
    std::uint64_t defaults = 0;  ///< See server_link.
    int node = -1;
};
/// It is recorded, unless it would be older than the tables are.
routing::cache_refusal begin_recording(const client& client, cache_state& caching, wanted_read what,
                                       const routing::catalog_facts& catalog);

}  // namespace pgtorii::core
