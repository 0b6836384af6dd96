#include "config/load/reload_checks.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::config;
using Catch::Contains;

namespace {

/// Returns the errors of a reload. Both texts are appended to a line that defines node 0.
std::string reload_errors(const std::string& before, const std::string& after)
{
    const auto file_with = [](const std::string& rest) {
        const auto text = "backend_port0 = 5432\n" + rest;
        return config_file{"f", load_text("f", text), {{"f", text}}};
    };
    const auto applied = file_with(before);
    REQUIRE_FALSE(applied.loaded.has_errors());
    auto fresh = file_with(after);
    check_reload(fresh, applied, applied.loaded.values);
    std::string errors;
    for (const auto& each : fresh.loaded.diagnostics) {
        if (each.level == severity::error) errors += to_text(each);
    }
    return errors;
}

}  // namespace

TEST_CASE("A reload rejects an unknown name only if it is new")
{
    CHECK(reload_errors("typo = 1\n", "\ntypo = 2\n").empty());
    CHECK_THAT(reload_errors("typo = 1\n", "typo = 1\nother = 1\n"),
               Contains("f:3: error: unknown parameter \"other\""));
}

TEST_CASE("A reload refuses to drop an access parameter, but accepts the line that it suggests")
{
    for (const auto* const line :
         {"server_user_list = 'a:b'", "denied_database_list = 'a'", "backend_ssl_mode = require",
          "ssl = on", "rest_open_metrics = off", "pcp_rejoin_user = 'a'", "auth_query = 'a'",
          "unix_socket_permissions = 0700"}) {
        CAPTURE(line);
        const auto errors = reload_errors(line, "");
        REQUIRE_THAT(errors, Contains("is no longer set"));
        auto hinted = errors.substr(errors.find("write ") + 6);
        hinted.pop_back();
        CHECK(reload_errors(line, hinted).empty());
        CHECK(reload_errors(hinted, "").empty());
    }
    CHECK(reload_errors("rest_act_token = 'a'\nadmin_users = 'a'\n", "").empty());
}

TEST_CASE("A reload drops an access parameter only if its feature is off")
{
    const std::pair<std::string, std::string> cases[] = {
        {"ssl = on\n", "ssl_crl_file = 'a'"},
        {"ssl = on\n", "ssl_ciphers = 'HIGH'"},
        {"ssl = on\n", "ssl_min_protocol_version = 'TLSv1.3'"},
        {"backend_ssl_mode = require\n", "ssl_min_protocol_version = 'TLSv1.3'"},
        {"backend_ssl_mode = require\n", "ssl_ca_cert = 'a'"},
        {"ssl = on\n", "backend_ssl_ca_cert = 'a'"},
        {"auth_user = 'a'\n", "auth_dbname = 'a'"},
        {"allow_clear_text_frontend_auth = on\n", "clear_text_requires_ssl = on"},
        {"server_password_command = 'a'\n", "server_password_user_list = 'a'"}};
    for (const auto& [feature, line] : cases) {
        CAPTURE(feature, line);
        CHECK_THAT(reload_errors(feature + line, feature), Contains("is no longer set"));
        CHECK(reload_errors(line, "").empty());
        CHECK(reload_errors(line, feature).empty());
    }
    CHECK(reload_errors("wd_authkey = 'a'", "").empty());
    CHECK(reload_errors("backend_ssl_mode = disable", "").empty());
    CHECK(reload_errors("ssl = on\nbackend_ssl_mode = prefer", "ssl = on").empty());
    CHECK(
        reload_errors("backend_ssl_mode = require\nssl_ca_cert = 'a'", "backend_ssl_mode = disable")
            .empty());
    // ssl stays on until a restart.
    CHECK_THAT(reload_errors("ssl = on\nssl_ciphers = 'HIGH'", "ssl = off"),
               Contains("ssl_ciphers"));
}

TEST_CASE("A reload accepts a file without its last lines")
{
    CHECK(reload_errors("max_pool = 81\n", "max_pool = 8").empty());
    CHECK(reload_errors("auto_promote = on\n", "").empty());
    CHECK(reload_errors("max_pool = 1\nmin_pool_size = 1\nlog_statement = on\n"
                        "client_idle_limit = 1\nbackend_weight0 = 1\n",
                        "")
              .empty());
}

TEST_CASE("A reload removes a backend only as a whole, and renumbers none")
{
    const std::string one = "backend_hostname1 = 'b'\nbackend_port1 = 5432\n";
    const std::string two = "backend_hostname2 = 'c'\nbackend_port2 = 5432\n";
    CHECK(reload_errors(one + two, two).empty());
    CHECK(reload_errors(one + two, one).empty());
    CHECK(reload_errors(one + two, "").empty());
    CHECK_THAT(reload_errors(one, "backend_hostname1 = 'b'\n"), Contains("backend_port1"));
    CHECK_THAT(reload_errors(one + two, "backend_hostname1 = 'c'\nbackend_port1 = 5432\n"),
               Contains("node 2 cannot become node 1"));
    CHECK_THAT(reload_errors(one, "auth_query_node = 1\n"), Contains("cannot remove node 1"));
}
