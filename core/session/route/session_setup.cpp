#include "core/session/route/session_setup.hpp"

#include "core/session/analyze/sole_statement.hpp"
#include "core/session/route/balancer.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::core {

namespace {

/// Any role may set these, their values name no object that must exist, and recovery does not
/// restrict them.
bool is_accepted_everywhere(std::string_view name)
{
    constexpr auto names = std::to_array<std::string_view>(
        {"bytea_output", "client_encoding", "client_min_messages", "datestyle",
         "extra_float_digits", "intervalstyle", "lock_timeout", "search_path",
         "standard_conforming_strings", "statement_timeout", "timezone", "work_mem"});
    return std::ranges::binary_search(names, name);
}

}  // namespace

void route_setup(session_state& session, const request_framing& framing, request_route& route)
{
    const auto& client = session.client;
    const auto& rules = *client.rules();
    const auto statement = sole_statement_of(client.unread(), session.work(), framing);
    if (!statement || route.choice.reason != routing::reason::statement_kind) return;
    const auto& set = statement->facts->first();
    if (set.kind != routing::statement_kind::set || set.change != routing::setting_change::set ||
        set.is_from_current || set.effects_unknown || !is_accepted_everywhere(set.name) ||
        !session.record.settings.can_record(statement->sql))
        return;
    // With `always`, a SET keeps all later reads on the primary.
    const bool may_leave_primary =
        rules.is_balancing() &&
        rules.parameters().disable_load_balance_on_write != config::write_effect::always &&
        !session.checkout.is_exclusive && !session.record.tracker.is_pinned() &&
        !session.effects.may_have_unknown_state();
    const int node = session.work().request.read_node;
    if (!may_leave_primary || node == session.checkout.main_node() ||
        !can_serve_reads(session.cluster(), session.checkout, node) ||
        rules.is_late(session.cluster().view->at(node)))
        return;
    route = {.node = node, .choice = {routing::target::balanced, routing::reason::read_balanced}};
}

}  // namespace pgtorii::core
