#include "ha/watchdog/write_permission.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;

namespace {

using granted = write_permission::kind;

cluster_view_ptr two_servers()
{
    auto view = std::make_shared<cluster_view>();
    view->epoch = 7;
    view->primary = 0;
    view->nodes.resize(2);
    for (int id = 0; id < 2; ++id) {
        auto& node = view->nodes[static_cast<std::size_t>(id)];
        node.id = id;
        node.status = node_status::up;
        node.role = id == 0 ? node_role::primary : node_role::standby;
    }
    return view;
}

}  // namespace

TEST_CASE("Sessions write only to the primary that the watchdog nodes agree on")
{
    const auto seen = two_servers();
    SECTION("the agreed primary is writable")
    {
        const auto view = restricted_view(seen, {.level = granted::open, .primary = 0}, 9);
        CHECK(view->primary == 0);
        CHECK(view->epoch == 9);
        CHECK(restricted_view(seen, {.level = granted::open, .primary = -1}, 9)->primary == 0);
    }
    SECTION("a standby that a majority cannot reach is down")
    {
        write_permission allowed{.level = granted::open, .primary = 0};
        allowed.unreachable_servers.set(0).set(1).set(100);
        const auto view = restricted_view(seen, allowed, 9);
        CHECK(view->primary == 0);
        CHECK(view->nodes[0].status == node_status::up);
        CHECK(view->nodes[1].status == node_status::down);
    }
    SECTION("no transaction begins while the permission expires, or if another primary is agreed")
    {
        for (const auto& allowed : {write_permission{.level = granted::ending, .primary = 0},
                                    write_permission{.level = granted::open, .primary = 1}}) {
            const auto view = restricted_view(seen, allowed, 9);
            CHECK(view->primary == -1);
            CHECK(view->leaving == 0);
            CHECK(view->is_valid(0));
        }
    }
    SECTION("without the permission the primary is quarantined")
    {
        const auto view = restricted_view(seen, {.level = granted::closed, .primary = 0}, 9);
        CHECK(view->primary == -1);
        CHECK(view->leaving == -1);
        CHECK(view->nodes[0].status == node_status::quarantine);
        CHECK(view->is_valid(1));
    }
    CHECK(seen->primary == 0);
}
