#include "admin/rest/sample_ring.hpp"

#include <boost/json/parse.hpp>
#include <catch2/catch.hpp>

namespace pgtorii::admin {

TEST_CASE("Samples give the rates of their intervals, and null where a server has no value")
{
    using std::chrono::seconds;
    const clock::time_point start{};
    sample_ring ring;
    CHECK(ring.to_json(start, false).at("age_seconds").as_array().empty());
    ring.add({.time = start, .queries = 100, .servers = {{0, {.statements = 10}}, {1, {}}}});
    ring.add({.time = start + seconds{2},
              .queries = 100,
              .waiting_clients = 3,
              .servers = {{0, {.statements = 20}}, {2, {}}}});
    ring.add({.time = start + seconds{6},
              .queries = 108,
              .wait_time = seconds{4},
              .servers = {{0, {}}, {2, {4, true, 512, seconds{3}}}}});
    CHECK((ring.to_json(start + seconds{7}, false) == boost::json::parse(R"({
        "window_seconds": 300, "age_seconds": [5.0, 1.0], "queries_per_second": [0.0, 2.0],
        "waiting_clients": [3, 0], "wait_seconds_per_query": [0.0, 0.5], "lag_unit": "bytes",
        "servers": [{"id": 0, "statements_per_second": [5.0, 0.0], "lag": [null, null]},
                    {"id": 2, "statements_per_second": [null, 1.0], "lag": [null, 512]}]})")
                                                          .as_object()));
    CHECK(ring.to_json(start, true).at("servers").at(1).at("lag").at(1).as_double() == 3);
}

TEST_CASE("The oldest samples are dropped")
{
    sample_ring ring;
    clock::time_point now{};
    for (int i = 0; i < 400; ++i) ring.add({.time = now += sample_ring::period});
    const auto ages = ring.to_json(now, false).at("age_seconds").as_array();
    CHECK(ages.size() == sample_ring::interval_count_max);
    CHECK(ages.back().as_double() == 0);
}

}  // namespace pgtorii::admin
