#include "admin/show/node_names.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::admin {

std::string node_name_of(const ha::cluster_view& view, int node)
{
    const auto names_of = [](const ha::node_view& each) {
        return std::array{each.application_name, each.hostname,
                          each.hostname + ':' + std::to_string(each.port)};
    };
    const auto own = std::ranges::find(view.nodes, node, &ha::node_view::id);
    if (own == view.nodes.end()) return std::to_string(node);
    for (const auto& name : names_of(*own)) {
        const bool is_shared = std::ranges::any_of(view.nodes, [&](const ha::node_view& other) {
            return other.id != node && other.port != 0 &&
                   std::ranges::count(names_of(other), name) > 0;
        });
        if (!name.empty() && !is_shared) return name;
    }
    return std::to_string(node);
}

}  // namespace pgtorii::admin
