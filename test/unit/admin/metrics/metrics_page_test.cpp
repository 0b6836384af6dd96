#include "admin/metrics/metrics_page.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::admin;
using namespace std::chrono_literals;

TEST_CASE("The samples of a metric follow its HELP and TYPE lines")
{
    metrics_page page;
    page.begin("a_total", "counter", "Help.");
    page.add({}, std::uint64_t{3});
    page.add({{"x", "1"}, {"y", "2"}}, 0.5);
    CHECK(page.take() == "# HELP a_total Help.\n# TYPE a_total counter\na_total 3\n"
                         "a_total{x=\"1\",y=\"2\"} 0.5\n");
}

TEST_CASE("A label value cannot inject a line or another label")
{
    metrics_page page;
    page.begin("a", "gauge", "Help.");
    page.add({{"x", "\"} 1\nb\\ \xff"}}, std::uint64_t{1});
    CHECK(page.take().ends_with("a{x=\"\\\"} 1\\nb\\\\ \xEF\xBF\xBD\"} 1\n"));
}

TEST_CASE("Histogram buckets are cumulative")
{
    duration_counts lengths;
    lengths.add(50us);
    lengths.add(1s);
    lengths.add(1h);
    metrics_page page;
    page.begin("a_seconds", "histogram", "Help.");
    page.add({{"x", "1"}}, lengths);
    const auto text = page.take();
    for (const auto* const line :
         {"a_seconds_bucket{x=\"1\",le=\"6.4e-05\"} 1\n",
          "a_seconds_bucket{x=\"1\",le=\"1.048576\"} 2\n",
          "a_seconds_bucket{x=\"1\",le=\"+Inf\"} 3\n", "a_seconds_sum{x=\"1\"} 3601.00005\n",
          "a_seconds_count{x=\"1\"} 3\n"})
        CHECK(text.find(line) != std::string::npos);
}
