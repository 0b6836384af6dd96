#include "core/session/request/session_work.hpp"

#include <catch2/catch.hpp>

#include <vector>

using pgtorii::core::place;

namespace {

using enum place::kind;

/// Returns whether a node can serve a message with this requirement. Node 0 is the primary.
bool may_serve(int node, const place& requirement)
{
    switch (requirement.what) {
    case main: return node == 0;
    case at_node: return node == requirement.node;
    default: return true;
    }
}

const std::vector<place> all_requirements{{.what = anywhere},
                                          {.what = balanced},
                                          {.what = main},
                                          {.what = at_node, .node = 1},
                                          {.what = at_node, .node = 2}};

bool has_common_server(const std::vector<place>& requirements)
{
    for (int node = 0; node < 3; ++node) {
        bool serves_all = true;
        for (const auto& each : requirements) serves_all = serves_all && may_serve(node, each);
        if (serves_all) return true;
    }
    return false;
}

}  // namespace

TEST_CASE("Messages are grouped only while one server can serve all of them")
{
    for (const auto& first : all_requirements) {
        for (const auto& second : all_requirements) {
            for (const auto& third : all_requirements) {
                place segment;
                std::vector<place> taken;
                for (const auto& requirement : {first, second, third}) {
                    auto with = taken;
                    with.push_back(requirement);
                    const bool fits = segment.narrow(requirement);
                    INFO(static_cast<int>(requirement.what) << " behind " << taken.size());
                    REQUIRE(fits == has_common_server(with));
                    if (!fits) break;
                    taken = with;
                }
                for (const auto& each : taken) {
                    const int node = segment.what == at_node ? segment.node : 0;
                    CHECK(may_serve(node, each));
                }
            }
        }
    }
}
