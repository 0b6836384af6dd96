#include "admin/rest/web_access.hpp"
#include "admin/rest/web_message.hpp"
#include "admin/rest/web_routes.hpp"
#include "core/base/base64.hpp"
#include "protocol/pcp_packet.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii;
using namespace pgtorii::admin;
using web_step = web_reader::step;

namespace {

const std::string request_text =
    "POST /api/route?a=1%202&b=%41 HTTP/1.1\r\nHost: db:9990\r\nContent-Length: 4\r\n\r\nbody";

web_request request_with(std::string method, std::string path)
{
    web_request made;
    made.method = std::move(method);
    made.path = std::move(path);
    return made;
}

config::pcp_users users_of(std::string_view name, std::string_view password)
{
    config::pcp_users users;
    users.add({std::string{name}, config::secret{protocol::pcp_stored_hash(password)}});
    return users;
}

std::string basic_auth_header(std::string_view text)
{
    return "Basic " +
           pgtorii::to_base64({reinterpret_cast<const unsigned char*>(text.data()), text.size()});
}

}  // namespace

TEST_CASE("An HTTP request is parsed wherever it is split")
{
    for (std::size_t cut = 0; cut <= request_text.size(); ++cut) {
        web_reader reader;
        std::string input = request_text.substr(0, cut);
        if (cut < request_text.size()) {
            REQUIRE(reader.next(input) == web_step::wait);
            input += request_text.substr(cut);
        }
        REQUIRE(reader.next(input) == web_step::request);
        CHECK(input.empty());
        const auto& read = reader.request();
        CHECK(read.path == "/api/route");
        CHECK(read.query == std::map<std::string, std::string>{{"a", "1 2"}, {"b", "A"}});
        CHECK(read.body == "body");
        CHECK(read.host == "db:9990");
        CHECK(read.keeps_alive);
    }
}

TEST_CASE("Two pipelined HTTP requests are parsed separately")
{
    web_reader reader;
    std::string input = request_text + request_text;
    CHECK(reader.next(input) == web_step::request);
    CHECK(reader.next(input) == web_step::request);
    CHECK(reader.next(input) == web_step::wait);
}

TEST_CASE("Expect: 100-continue is answered once")
{
    web_reader reader;
    std::string input = "POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
    CHECK(reader.next(input) == web_step::send_continue);
    CHECK(reader.next(input) == web_step::wait);
    input = "{}";
    CHECK(reader.next(input) == web_step::request);
}

TEST_CASE("A malformed or oversized HTTP request is refused")
{
    const auto status_of = [](std::string input) {
        web_reader reader;
        return reader.next(input) == web_step::refuse ? reader.refusal().status : 0;
    };
    CHECK(status_of("nonsense\r\n\r\n") == 400);
    CHECK(status_of("GET /% HTTP/1.1\r\n\r\n") == 400);
    CHECK(status_of("GET /a%4 HTTP/1.1\r\n\r\n") == 400);
    CHECK(status_of("GET /?%x HTTP/1.1\r\n\r\n") == 400);
    CHECK(status_of("GET / HTTP/1.1\r\nA: " + std::string(web_reader::head_bytes_max, 'a')) == 431);
    CHECK(status_of("POST / HTTP/1.1\r\nContent-Length: 300000\r\n\r\n") == 413);
}

TEST_CASE("REST credentials determine the access level")
{
    config::settings settings;
    const auto identity_for_header = [&](const std::string& credentials) {
        return authenticate_client(credentials, settings,
                                   [] { return users_of("anna", "pass:word"); });
    };
    CHECK(identity_for_header("").access == web_access_level::none);
    CHECK_FALSE(identity_for_header("").is_denied);
    CHECK(identity_for_header(basic_auth_header("anna:pass:word")).access == web_access_level::act);
    CHECK(identity_for_header(basic_auth_header("anna:pass:word")).name == "anna");
    for (const auto* const wrong : {"anna:", "anna:pass", "anna", ":", "bob:pass:word", ""})
        CHECK(identity_for_header(basic_auth_header(wrong)).is_denied);
    CHECK(identity_for_header("Bearer ").is_denied);  // no token is configured
    settings.rest_read_token = "r";
    settings.rest_act_token = "a";
    CHECK(identity_for_header("Bearer r").access == web_access_level::read);
    CHECK(identity_for_header("bearer  a").access == web_access_level::act);
    CHECK(identity_for_header("Bearer ra").is_denied);
    CHECK(identity_for_header("Digest a").is_denied);
}

TEST_CASE("An HTTP request matches its route, or gets 404 or 405")
{
    const auto status_of = [](std::string method, std::string path) {
        const auto found = find_route(request_with(std::move(method), std::move(path)));
        return found.route ? 200 : found.refusal.status;
    };
    CHECK(find_route(request_with("POST", "/api/servers/12/attach")).id == 12);
    CHECK(status_of("HEAD", "/metrics") == 200);
    CHECK(status_of("POST", "/metrics") == 405);
    CHECK(status_of("GET", "/api/servers/1/attach") == 405);
    for (const auto* const path :
         {"", "/api", "/api/servers/", "/api/servers//attach", "/api/servers/-1/attach",
          "/api/servers/1x/attach", "/api/servers/99999999999/attach"})
        CHECK(status_of("POST", path) == 404);
}

TEST_CASE("GET routes change nothing, and every action requires the act privilege")
{
    for (const auto& route : web_routes()) {
        CHECK((route.method == "GET" || route.method == "POST"));
        CHECK((route.required_access == web_access_level::act) == !route.action.empty());
        if (route.method == "GET") CHECK(route.required_access != web_access_level::act);
    }
}
