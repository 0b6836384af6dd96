#include "admin/rest/web_access.hpp"

#include "core/base/ascii.hpp"
#include "core/base/base64.hpp"
#include "protocol/authentication.hpp"
#include "protocol/pcp_packet.hpp"

#include <algorithm>
#include <string_view>

namespace pgtorii::admin {

namespace {

web_identity find_token(std::string_view token, const config::settings& settings)
{
    const auto matches = [token](const std::string& wanted) {
        return !wanted.empty() && protocol::equal_in_constant_time(wanted, token);
    };
    if (matches(settings.rest_act_token)) return {web_access_level::act, "(rest_act_token)"};
    if (matches(settings.rest_read_token)) return {web_access_level::read, "(rest_read_token)"};
    return {.name = "(token)", .is_denied = true};
}

web_identity find_user(std::string_view encoded, const config::pcp_users& users)
{
    const auto bytes = from_base64(encoded);
    const std::string clear = bytes ? std::string{bytes->begin(), bytes->end()} : std::string{};
    const auto colon = clear.find(':');
    if (colon == std::string::npos) return {.is_denied = true};
    web_identity found{.name = clear.substr(0, colon), .is_denied = true};
    const auto hash = protocol::pcp_stored_hash(std::string_view{clear}.substr(colon + 1));
    for (const auto known : users.hashes_of(found.name)) {
        if (hash.empty() || !protocol::equal_in_constant_time(known, hash)) continue;
        found.access = web_access_level::act;
        found.is_denied = false;
    }
    return found;
}

}  // namespace

web_identity authenticate_client(const std::string& authorization, const config::settings& settings,
                                 const std::function<config::pcp_users()>& load_users)
{
    const std::string_view text = authorization;
    const auto blank = text.find(' ');
    if (blank == std::string_view::npos) return {.is_denied = !text.empty()};
    const auto scheme = lower_case(text.substr(0, blank));
    const auto rest = text.substr(std::min(text.find_first_not_of(' ', blank), text.size()));
    if (scheme == "bearer") return find_token(rest, settings);
    if (scheme != "basic") return {.is_denied = true};
    const auto user = find_user(rest, load_users());
    return user.name == settings.pcp_rejoin_user
               ? web_identity{.name = user.name, .is_denied = true}
               : user;
}

bool is_cross_site(const web_request& request)
{
    // A page's scripts cannot forge the headers Sec-Fetch-* and Origin. A link to the status page
    // is safe: it changes nothing, the other site cannot read the response, and the page cannot be
    // framed.
    if (request.method == "GET" && request.path == "/" && request.fetch_mode == "navigate")
        return false;
    if (!request.fetch_site.empty())
        return request.fetch_site != "same-origin" && request.fetch_site != "none";
    if (request.origin.empty()) return false;
    const std::string_view origin = request.origin;
    const auto slashes = origin.find("://");
    return slashes == std::string_view::npos || origin.substr(slashes + 3) != request.host;
}

web_response unauthorized_response(const web_request& request)
{
    const bool is_script = !request.fetch_mode.empty() && request.fetch_mode != "navigate";
    auto answer = web_error(401, "authentication required: use a user from pcp.conf or a token");
    answer.fields.emplace_back("WWW-Authenticate",
                               is_script ? "Bearer realm=\"pgtorii\"" : "Basic realm=\"pgtorii\"");
    return answer;
}

}  // namespace pgtorii::admin
