#include "core/runtime/log/log_json.hpp"

#include "config/text/text.hpp"

#include <fmt/format.h>

#include <cstdint>

namespace pgtorii::runtime::log {

void append_json(std::string& out, line_prefix::moment& when, config::message_level level,
                 const origin& from, const entry& what, config::verbosity verbosity,
                 const std::source_location& where)
{
    char before = '{';
    const auto add = [&](std::string_view key, std::string_view text) {
        if (text.empty()) return;
        out += fmt::format("{}\"{}\":{}", before, key, config::json_quoted(text));
        before = ',';
    };
    const auto add_number = [&](std::string_view key, std::uint64_t number) {
        if (number != 0) out += fmt::format(",\"{}\":{}", key, number);
    };
    const std::string_view zone = when.local.tm_zone ? when.local.tm_zone : "";
    add("timestamp", fmt::format("{}{}{}", time_text(when, true), zone.empty() ? "" : " ", zone));
    add("user", from.user);
    add("dbname", from.database);
    add_number("pid", static_cast<std::uint64_t>(when.pid));
    add("remote_host", from.remote_host);
    add_number("remote_port", static_cast<std::uint64_t>(from.remote_port));
    if (from.session != 0) add("session_id", std::to_string(from.session));
    add_number("line_num", ++when.line);
    add("error_severity", severity_word(level));
    add("state_code", what.sqlstate);
    add("message", what.message);
    if (verbosity != config::verbosity::terse) {
        add("detail", what.detail);
        add("hint", what.hint);
        add("context", what.context);
    }
    if (verbosity == config::verbosity::verbose) {
        add("func_name", function_of(where));
        add("file_name", file_of(where));
        add_number("file_line_num", where.line());
    }
    add("application_name", from.application);
    add("backend_type", from.process_kind);
    out += "}\n";
}

}  // namespace pgtorii::runtime::log
