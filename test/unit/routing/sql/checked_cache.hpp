#pragma once

#include "routing/sql/fact_cache.hpp"
#include "test/unit/routing/sql/facts_dump.hpp"

#include <catch2/catch.hpp>

#include <string>

namespace pgtorii::routing {

/// A cache whose every answer is compared with the analysis of the whole text.
struct checked_cache {
    explicit checked_cache(const cache_limits& limits = {}) : cache(limits, {}, 1)
    {
        cache.count_parses_in(parses);
    }

    query_facts_ptr find(const std::string& sql)
    {
        auto facts = cache.find_or_analyze(sql, {});
        const auto cached = dump(*facts, sql);
        if (const auto expected = dump(direct.analyze(sql), sql); cached != expected) {
            INFO(sql.substr(0, 500));
            REQUIRE(cached == expected);
        }
        return facts;
    }

    relaxed_counter parses;
    fact_cache cache;
    analyzer direct{{}};
};

}  // namespace pgtorii::routing
