#include "routing/catalog/declared_types.hpp"

#include <algorithm>
#include <functional>
#include <vector>

namespace pgtorii::routing {

namespace {

query_facts_ptr copy_with_types(const query_facts_ptr& text, const std::vector<oid>& types)
{
    if (!text) return nullptr;
    auto typed = std::make_shared<query_facts>(*text);
    typed->statements.edit().front().parameter_types = types;
    typed->is_stateless = typed->is_plain_read = false;
    typed->if_assigned = copy_with_types(text->if_assigned, types);
    typed->if_local = copy_with_types(text->if_local, types);
    typed->if_named = copy_with_types(text->if_named, types);
    return typed;
}

}  // namespace

query_facts_ptr declared_types::add_to(query_facts_ptr text, std::span<const oid> types)
{
    std::vector<oid> user_types;
    for (const auto each : types) {
        if (each >= first_user_oid) user_types.push_back(each);
    }
    if (user_types.empty() || !text->is_parsed) return text;
    std::ranges::sort(user_types);
    user_types.erase(std::ranges::unique(user_types).begin(), user_types.end());

    const auto hash = std::hash<query_facts_ptr>{}(text) + user_types.back();
    auto& known = recent_[hash % recent_.size()];
    if (known.text != text || known.typed->first().parameter_types != user_types)
        known = {.text = text, .typed = copy_with_types(text, user_types)};
    return known.typed;
}

}  // namespace pgtorii::routing
