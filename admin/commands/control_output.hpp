#pragma once

#include <boost/json/value.hpp>

#include <string>
#include <string_view>

/// Reads REST responses, and formats them for a terminal. The running pgtorii may be of another
/// version, so any key may be missing. No I/O.
namespace pgtorii::admin::control {

namespace json = boost::json;

/// Returns the value of `key`, or a JSON null if `object` has no such key.
const json::value& field(const json::value& object, std::string_view key);
/// Returns the array under `key`, or an empty array if there is none.
const json::array& items(const json::value& object, std::string_view key);
/// Returns the value of `key` without quotes or control characters; an empty string for null.
std::string text(const json::value& object, std::string_view key);

/// Returns the server with this ID in the response of /api/servers, or null.
const json::value& server_with_id(const json::value& servers, const json::value& id);
/// Returns the server with this name, else ID, else host:port or host. Throws bad_usage
/// unless there is exactly one.
const json::value& find_server(const json::value& servers, const std::string& name);
/// Returns, for example, `node 1 (db2)`.
std::string label_of(const json::value& server);
/// Returns true if sessions may use the server.
bool is_serving(const json::value& server);

/// Formats the output of `pgtorii status`. `status` is the response of /api/servers with the
/// additional keys "watchdog", "problems" and "notices".
std::string status_text(const json::value& status);
std::string history_text(const json::value& events, const json::value& servers);
/// Formats the output of `pgtorii switchover`. `servers` is the response of /api/servers after the
/// switchover. If the switchover was refused, the text omits the error.
std::string switchover_text(const json::value& result, const json::value& servers);
/// Formats the keys "error", "detail" and "hint".
std::string error_text(const json::value& response);

}  // namespace pgtorii::admin::control
