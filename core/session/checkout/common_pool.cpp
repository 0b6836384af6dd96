#include "core/session/checkout/common_pool.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/check_out.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/settings/setting_kinds.hpp"

#include <algorithm>
#include <string_view>

namespace pgtorii::core {

namespace {

/// A value of DateStyle may contain the word DEFAULT.
bool is_plain_set(const routing::statement_facts& facts)
{
    if (facts.kind != routing::statement_kind::set ||
        facts.change != routing::setting_change::set || facts.is_from_current ||
        facts.effects_unknown)
        return false;
    return facts.name == "application_name" ||
           (std::ranges::binary_search(unprivileged_settings, facts.name) &&
            facts.name != "datestyle" && !is_identity_setting(facts.name));
}

/// Returns true unless the statement's text shows that it may reset a setting, read what a reset
/// would give, or begin a transaction block.
bool is_plain_statement(const routing::statement_facts& facts)
{
    using enum routing::statement_kind;
    const auto lists_settings = [](std::string_view name) {
        return name.ends_with("pg_settings") || name.ends_with("pg_show_all_settings");
    };
    return (facts.kind == select || facts.kind == show || facts.kind == empty ||
            facts.kind == insert || facts.kind == update || facts.kind == delete_ ||
            facts.kind == merge) &&
           std::ranges::none_of(facts.relations, lists_settings) &&
           std::ranges::none_of(facts.functions, [&lists_settings](std::string_view name) {
               return name.ends_with("set_config") || lists_settings(name);
           });
}

/// `may_set` permits a text that consists of SETs.
bool text_suits_common_pool(session_state& session, const routing::query_facts_ptr& text,
                            bool may_set)
{
    if (!text) return false;
    const auto is_each = [&text](auto is_wanted) {
        for (const auto& each : text->statements) {
            if (!is_wanted(each)) return false;
        }
        return true;
    };
    if (may_set && is_each(is_plain_set)) return true;
    if (!is_each(is_plain_statement)) return false;
    // The value for currval() would stay behind at a later move, so it counts as state.
    const auto found = possible_effects(session, text);
    return found.uncertainty == routing::uncertainty::none && !found.runs_code &&
           found.state == 0 && found.catalog == routing::catalog_effect::none;
}

}  // namespace

bool suits_common_pool(session_state& session, const request_framing& framing)
{
    const auto& request = session.work().request;
    if (!framing.is_whole || !framing.has_end || !request.has_end) return false;
    // A longer SET could not be recorded.
    constexpr std::size_t set_bytes_max = 4096;
    const bool may_set = framing.bytes <= set_bytes_max && request.count('B') <= 1;
    if (framing.type == request_framing::kind::query)
        return text_suits_common_pool(session, request.facts, may_set);
    if (framing.type != request_framing::kind::extended) return false;
    // A long statement, or the description of its parameters, may pin the session.
    constexpr std::size_t parse_bytes_max = 16UL * 1024;
    if (framing.bytes > parse_bytes_max && request.count('P') > 0) return false;
    // No portal outlasts a request here, so an Execute runs nothing without its Bind.
    return std::ranges::all_of(request.items, [&](const request_message& item) {
        if (item.type != 'B') return std::string_view{"PDECHS"}.contains(item.type);
        return text_suits_common_pool(session, item.facts(), may_set);
    });
}

runtime::task<bool> move_to_own_pool(session_state& session)
{
    auto& checkout = session.checkout;
    // DDL between the analysis of a request and its execution may have made it run code.
    if (is_state_check_due(session)) co_await check_session_state(session);
    if (!checkout.connections.empty() && has_unmovable_state(session)) {
        session.client.end_session(
            {.sqlstate = "57P01",
             .message = "terminating connection because its server connection must be replaced",
             .detail = "The session has state on a connection that lacks its startup parameters."});
    }
    if (session.client.is_over()) co_return false;
    if (!checkout.connections.empty()) release_idle_connections(session);
    while (!checkout.connections.empty()) drop_connection(session, *checkout.connections.back());
    checkout.release_pool_slots();
    checkout.leave_common_pool();
    co_return true;
}

}  // namespace pgtorii::core
