#include "core/cache/query_cache.hpp"
#include "core/cache/shared_results.hpp"
#include "test/unit/core/session/loop_fixture.hpp"

#include <catch2/catch.hpp>

#include <memory>

namespace pgtorii::core::stage_test {

TEST_CASE("A write is not sent before its announcement to memcached has ended")
{
    loop_fixture fixture{"memory_cache_enabled = on"};
    const auto& settings = *fixture.session.client.settings;
    const auto cache = query_cache::make(settings, 1, [] { return 0U; });
    // The memcached client is not started, so memcached counts as unreachable as soon as the
    // control thread runs.
    cache->shared = std::make_unique<shared_results>(fixture.control(), settings);
    fixture.session.client.cluster().cache = cache.get();

    fixture.play(fixture.client, query("DO ''"));
    CHECK(fixture.primary.received().empty());
    while (fixture.control().poll() > 0) {
        fixture.control().restart();
        fixture.react();
    }
    CHECK(fixture.primary.received() == "Q(DO '')");
    CHECK_FALSE(table_version::is_quiet(cache->tables.of("d", {})->now()));
    CHECK(fixture.session.writes.is_announced(table_versions::name_of("d", {})));

    fixture.session.writes.release_cache();
    fixture.session.client.cluster().cache = nullptr;
}

}  // namespace pgtorii::core::stage_test
