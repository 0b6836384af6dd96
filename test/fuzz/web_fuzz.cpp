#include "admin/rest/web_access.hpp"
#include "admin/rest/web_message.hpp"
#include "admin/rest/web_routes.hpp"

#include <boost/json/parse.hpp>

#include <cstddef>
#include <cstdint>
#include <string>

using namespace pgtorii;

namespace {

using step = admin::web_reader::step;

void require(bool holds)
{
    if (!holds) __builtin_trap();
}

/// Checks that a refusal has an error status and a JSON object as its body.
void check_refusal(const admin::web_response& response)
{
    require(response.status >= 400);
    boost::system::error_code failure;
    const auto body = boost::json::parse({response.body.data(), response.body.size()}, failure);
    require(!failure && body.is_object());
}

}  // namespace

/// Fuzzes the input of the REST server. The first byte chooses how many bytes arrive at a time.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    if (size == 0) return 0;
    const std::string_view all{reinterpret_cast<const char*>(data) + 1, size - 1};
    const std::size_t part = data[0] + std::size_t{1};
    config::settings settings;
    settings.rest_act_token = "token";
    admin::web_reader reader;
    std::string input;
    for (std::size_t at = 0; at < all.size(); at += part) {
        input += all.substr(at, part);
        for (;;) {
            const auto found = reader.next(input);
            if (found == step::wait) break;
            if (found == step::refuse) {
                check_refusal(reader.refusal());
                return 0;
            }
            if (found == step::send_continue) continue;
            const auto& request = reader.request();
            const auto identity = admin::authenticate_client(request.authorization, settings,
                                                             [] { return config::pcp_users{}; });
            require(identity.access == admin::web_access_level::none ||
                    identity.name == "(rest_act_token)");
            static_cast<void>(admin::is_cross_site(request));
            const auto route = admin::find_route(request);
            if (!route.route) check_refusal(route.refusal);
        }
        require(input.size() <= admin::web_reader::head_bytes_max + part);
    }
    return 0;
}
