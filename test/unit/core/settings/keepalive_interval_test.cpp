#include "core/settings/keepalive_interval.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

TEST_CASE("The keepalive interval is a hundredth of the shortest idle timeout")
{
    const auto [text, milliseconds] = GENERATE(table<const char*, int>({
        {"0", 200},
        {"", 200},
        {"RESET idle_session_timeout", 200},
        {"SET idle_session_timeout = '0s'", 200},
        {"1min", 200},
        {"5s", 50},
        {"SET idle_session_timeout TO 1500;", 15},
        {"SET LOCAL idle_session_timeout = '2 s'", 20},
        {"SELECT pg_catalog.set_config('idle_session_timeout', '3000ms', false)", 30},
        {"999ms", 0},
        {"SET idle_session_timeout = '0.5s'", 0},
        {"SET idle_session_timeout = '.5s'", 0},
        {"SET idle_session_timeout = '0x10'", 0},
    }));
    keepalive_interval interval;
    interval.note_timeout(text);
    interval.note_timeout("1h");
    INFO(text);
    CHECK(interval.length().count() == milliseconds);
}

}  // namespace pgtorii::core
