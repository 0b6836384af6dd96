#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Where statements go.

/// Whether a decision is about a statement that any standby may be tried with.
inline bool is_read_of_any(routing::reason why)
{
    return why == routing::reason::read_balanced || why == routing::reason::catalog_unknown;
}
/// A node that reads may go to, as far as the view and this session know.
bool is_fit(cluster_context& cluster, const lease& lease, int node);
/// What the catalog says for a decision about `facts`. Null: not known, or not needed.
const routing::catalog_facts* catalog_of(analysis_parts session,
                                         const routing::query_facts_ptr& facts,
                                         const routing::query_facts_ptr& prepared);
/// Where a statement may go.
routing::decision judge(route_parts session, const routing::query_facts_ptr& facts,
                        std::string_view sql, bool is_extended);
/// Fills in the node of a decision.
unit_route resolve(route_parts session, routing::decision why);
/// A read that could come from a standby or the cache, unless code has set something on the
/// primary.
bool wants_primary_checked(analysis_parts session, const unit_route& route);
/// Code may have set something on a standby, which any statement would have to see.
bool has_standby_to_check(const transaction& transaction, const lease& lease);
/// Either of these.
bool must_check_state(analysis_parts session, const unit_route& route);
/// A decision that may become another one when something else is known.
bool must_wait(route_parts session, const unit_route& route);
/// An EXPLAIN (ROUTE) whose statement can't be told more about is still ours to answer.
bool must_answer_locally(const unit_at_work& work, const unit_route& route);
/// The standby on which the portals are that FETCH, MOVE or CLOSE name in SQL, or DECLARE, which is
/// refused there. Returns -1 if one is no portal of the protocol, or not sent yet: then all go to
/// the primary.
int node_of_cursor(const lease& lease, const unit_at_work& work, const routing::query_facts& facts);
/// Routes the Query that has been analyzed.
unit_route route_query(route_parts session, std::string_view sql);
/// EXPLAIN (ROUTE): the way of the statement in it, rule by rule.
std::vector<std::string> explain_route(route_parts session);
/// A standby that may serve any read, whatever its weight; -1: none.
int spare_reader(route_parts session);
/// A read while the primary can't be had: another standby serves it. It may be one that is the
/// primary's only because nobody could be asked about its names: a standby lets nothing be written.
bool serve_elsewhere(route_parts session, unit_route& route);
/// While the session waited, another server has become the primary, or a switchover has begun.
/// Nothing may begin on the old one any more: what looks like a read may write.
bool has_moved(const client& client, const transaction& transaction, const lease& lease,
               const unit_route& route, const server_link& link);

}  // namespace pgtorii::core
