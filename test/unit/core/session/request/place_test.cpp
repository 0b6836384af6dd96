#include "core/session/request/unit_at_work.hpp"

#include <catch2/catch.hpp>

#include <vector>

using pgtorii::core::place;

namespace {

using enum place::kind;

/// Returns true if a node satisfies this routing constraint. Node 0 is the primary.
bool may_serve(int node, const place& wish)
{
    switch (wish.what) {
    case main: return node == 0;
    case at_node: return node == wish.node;
    default: return true;
    }
}

const std::vector<place> all_wishes{{.what = anywhere},
                                    {.what = balanced},
                                    {.what = main},
                                    {.what = at_node, .node = 1},
                                    {.what = at_node, .node = 2}};

bool has_common_server(const std::vector<place>& wishes)
{
    for (int node = 0; node < 3; ++node) {
        bool serves_all = true;
        for (const auto& each : wishes) serves_all = serves_all && may_serve(node, each);
        if (serves_all) return true;
    }
    return false;
}

}  // namespace

TEST_CASE("A segment takes in just those messages that one server can serve")
{
    for (const auto& first : all_wishes) {
        for (const auto& second : all_wishes) {
            for (const auto& third : all_wishes) {
                place segment;
                std::vector<place> taken;
                for (const auto& wish : {first, second, third}) {
                    auto with = taken;
                    with.push_back(wish);
                    const bool fits = segment.narrow(wish);
                    INFO(static_cast<int>(wish.what) << " behind " << taken.size());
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
