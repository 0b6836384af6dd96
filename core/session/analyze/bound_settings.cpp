#include "core/session/analyze/bound_settings.hpp"

#include "protocol/client_messages.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/set_config.hpp"

#include <algorithm>
#include <memory>
#include <vector>

namespace pgtorii::core {

prepared_ptr bind_settings(const prepared_statement& statement, std::span<const std::byte> bind,
                           bool is_ascii_safe_encoding)
{
    const auto& facts = *statement.facts;
    const auto& types = statement.declared_types;
    const auto parameters = protocol::read_bind_parameters(bind);
    std::vector<routing::bound_value> values;
    values.reserve(parameters.size());
    bool can_quote = true;
    for (const auto& each : parameters) {
        const auto type = values.size() < types.size() ? types[values.size()] : 0;
        values.push_back({.bytes = each.bytes, .is_binary = each.is_binary, .type = type});
        // In SJIS and similar encodings, a byte of a character may look like a backslash.
        can_quote = can_quote && (is_ascii_safe_encoding ||
                                  std::ranges::none_of(each.bytes.value_or(""), routing::is_high));
    }

    const auto& calls = facts.first().set_config_calls;
    std::vector<routing::assignment> assignments;
    if (facts.if_assigned && can_quote) assignments = routing::assignments_of(calls, values);
    auto bound = std::make_shared<prepared_statement>(statement);
    if (!assignments.empty()) {
        bound->facts = facts.if_assigned;
        bound->bound_assignments = std::move(assignments);
        return bound;
    }
    const auto is_local = [&values](const auto& call) { return routing::is_local(call, values); };
    auto computed = routing::computed_custom_names(calls, values);
    const auto& variant = computed.are_all && can_quote ? facts.if_named : facts.if_local;
    if (variant && std::ranges::all_of(calls, is_local)) bound->facts = variant;
    bound->bound_names = std::move(computed.names);
    return bound->facts == statement.facts && bound->bound_names.empty() ? nullptr : bound;
}

}  // namespace pgtorii::core
