#include "ha/client/libpq_options.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;

namespace {

auto resolved(std::string_view conninfo, const conninfo_options& variables = {})
{
    return resolve_conninfo(conninfo, "/nonexistent", [&](const char* name) -> const char* {
        const auto found = variables.find(name);
        return found == variables.end() ? nullptr : found->second.c_str();
    });
}

}  // namespace

TEST_CASE("A connection string overrides libpq's environment")
{
    const conninfo_options variables{
        {"PGHOST", "other"}, {"PGPORT", "7"}, {"PGSSLMODE", "disable"}};
    CHECK(resolved("hostaddr=10.0.0.1 requiressl=1", variables).value() ==
          conninfo_options{
              {"host", "10.0.0.1"}, {"port", "7"}, {"requiressl", "1"}, {"sslmode", "require"}});
}

TEST_CASE("Of libpq's options, only a demand that cannot be met is refused")
{
    for (const auto* each : {"channel_binding=prefer", "gssencmode=disable", "keepalives_idle=1",
                             "options='-c a=b'", "requirepeer=''", "replication=off", "service=''",
                             "postgresql://db?sslnegotiation=direct&max_protocol_version=latest"}) {
        CAPTURE(each);
        CHECK(resolved(each).has_value());
    }
    for (const std::string each :
         {"channel_binding=require", "gssencmode=require", "requirepeer=postgres", "sslcrldir=/x",
          "replication=database", "sslcertmode=require", "min_protocol_version=3.2",
          "sslpassword=hidden", "scram_client_key=hidden", "pasword=hidden"}) {
        CAPTURE(each);
        const auto reason = resolved(each).error_or("");
        CHECK(reason.contains('"' + each.substr(0, each.find('=')) + "\" is not supported"));
        CHECK_FALSE(reason.contains("hidden"));
    }
    CHECK_FALSE(resolved("", {{"PGCHANNELBINDING", "require"}}).has_value());
    CHECK(resolved("channel_binding=prefer", {{"PGCHANNELBINDING", "require"}}).has_value());
}

TEST_CASE("require_auth lists the methods that are allowed, or those that are not")
{
    CHECK(allowed_login_methods("").value() == login_methods{});
    CHECK(allowed_login_methods("!password,!md5").value() ==
          login_methods{.password = false, .md5 = false});
    CHECK(allowed_login_methods("scram-sha-256,gss,none").value() ==
          login_methods{.password = false, .md5 = false});
    CHECK_FALSE(allowed_login_methods("md5,!none").has_value());
    CHECK_FALSE(allowed_login_methods("scram").has_value());
}
