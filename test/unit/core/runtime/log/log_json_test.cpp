#include "core/runtime/log/log_json.hpp"

#include "config/text/odd_character.hpp"

#include <catch2/catch.hpp>

#include <algorithm>

using namespace pgtorii;
using namespace pgtorii::runtime;
using config::message_level;

namespace {

std::string json(const log::origin& from, const log::entry& what,
                 config::verbosity verbosity = config::verbosity::default_)
{
    log::line_prefix::moment when;
    when.local.tm_year = 126;
    when.local.tm_mon = 10;
    when.local.tm_mday = 22;
    when.local.tm_zone = "CET";
    when.milliseconds = 7;
    when.pid = 12;
    std::string out;
    log::append_json(out, when, message_level::log, from, what, verbosity,
                     std::source_location::current());
    return out;
}

constexpr log::origin example_session_origin{.application = "psql",
                                             .process_kind = "CHILD",
                                             .user = "joe",
                                             .database = "sales",
                                             .session = 4711,
                                             .remote_host = "::1",
                                             .remote_port = 50000};

}  // namespace

TEST_CASE("A JSON entry has the keys of PostgreSQL's jsonlog")
{
    CHECK(json(example_session_origin,
               {.message = "m", .detail = "d", .hint = "h", .context = "c", .sqlstate = "28P01"}) ==
          R"({"timestamp":"2026-11-22 00:00:00.007 CET","user":"joe","dbname":"sales","pid":12,)"
          R"("remote_host":"::1","remote_port":50000,"session_id":"4711","line_num":1,)"
          R"("error_severity":"LOG","state_code":"28P01","message":"m","detail":"d","hint":"h",)"
          R"("context":"c","application_name":"psql","backend_type":"CHILD"})"
          "\n");
    SECTION("unknown fields are omitted")
    {
        CHECK(json({.user = "", .database = ""}, {.message = "m"}) ==
              R"({"timestamp":"2026-11-22 00:00:00.007 CET","pid":12,"line_num":1,)"
              R"("error_severity":"LOG","message":"m","application_name":"main",)"
              R"("backend_type":"MAIN"})"
              "\n");
    }
    SECTION("the verbosity applies as it does to text entries")
    {
        const log::entry what{.message = "m", .detail = "d"};
        CHECK(json({}, what, config::verbosity::terse).find("detail") == std::string::npos);
        const auto verbose = json({}, what, config::verbosity::verbose);
        CHECK(verbose.find(
                  R"("func_name":"json","file_name":"log_json_test.cpp","file_line_num":)") !=
              std::string::npos);
    }
}

TEST_CASE("A client can't break a JSON entry")
{
    const std::string hostile = "\"},{\"a\":\"\n\xff\xc3\\\x1b\xe2\x80\xa8";
    const auto made = json({.application = hostile, .user = hostile, .remote_host = hostile},
                           {.message = hostile, .detail = hostile});
    CHECK(config::is_utf8(made));
    CHECK(std::ranges::count(made, '\n') == 1);
    const std::string quoted = R"(:"\"},{\"a\":\"\u000a\ufffd\ufffd\\\u001b\u2028")";
    for (const auto* key : {"application_name", "user", "remote_host", "message", "detail"}) {
        INFO(made);
        CHECK(made.find('"' + std::string{key} + '"' + quoted) != std::string::npos);
    }
}
