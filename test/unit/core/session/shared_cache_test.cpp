#include "core/cache/query_cache.hpp"
#include "core/cache/shared_results.hpp"
#include "test/unit/core/session/loop_fixture.hpp"

#include <catch2/catch.hpp>

#include <memory>

namespace pgtorii::core::stage_test {

TEST_CASE("A write is not sent before its announcement to memcached has ended")
{
    loop_fixture it{"memory_cache_enabled = on"};
    const auto& settings = *it.session.client.settings;
    const auto cache = query_cache::make(settings, 1, [] { return 0U; });
    // It is not started, so memcached counts as unreachable as soon as the control thread runs.
    cache->shared = std::make_unique<shared_results>(it.control(), settings);
    it.session.client.cluster().cache = cache.get();

    it.play(it.client, query("DO ''"));
    CHECK(it.primary.received().empty());
    while (it.control().poll() > 0) {
        it.control().restart();
        it.react();
    }
    CHECK(it.primary.received() == "Q(DO '')");
    REQUIRE(it.session.caching.writes);
    CHECK(it.session.caching.writes->may_be_committed());
    CHECK(it.session.caching.writes->is_announced(table_versions::name_of("d", {})));

    it.session.caching.writes.reset();
    it.session.client.cluster().cache = nullptr;
}

}  // namespace pgtorii::core::stage_test
