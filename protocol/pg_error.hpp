#pragma once

#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::protocol {

/// An ErrorResponse or NoticeResponse as a client sees it. Empty fields behind the message are left
/// out.
struct pg_error {
    std::string severity = "ERROR";
    std::string sqlstate{};
    std::string message{};
    std::string detail{};
    std::string hint{};
    /// Other fields (position, names of table and constraint, place in the source ...), as they
    /// stand in a message: code, text and zero byte each.
    std::string others{};

    /// Returns the text of a field in `others`, or an empty view.
    std::string_view other_field(char code) const
    {
        for (std::size_t at = 0; at < others.size();) {
            const std::string_view field{others.c_str() + at};
            if (field.starts_with(code)) return field.substr(1);
            at += field.size() + 1;
        }
        return {};
    }
};

/// An error that ends the session.
inline pg_error fatal(std::string_view code, std::string message, std::string_view detail = {})
{
    pg_error made;
    made.severity = "FATAL";
    made.sqlstate = code;
    made.message = std::move(message);
    made.detail = detail;
    return made;
}

/// The fields F, L and R: where PostgreSQL's source raises an error. Some drivers go by the
/// routine.
inline std::string source_fields(std::string_view file, std::string_view line,
                                 std::string_view routine)
{
    std::string fields;
    const auto add = [&fields](char code, std::string_view value) {
        fields.push_back(code);
        fields.append(value).push_back('\0');
    };
    add('F', file);
    add('L', line);
    add('R', routine);
    return fields;
}

/// SQLSTATEs by their condition names. Source: PostgreSQL, appendix "Error Codes".
namespace sqlstate {
inline constexpr std::string_view successful_completion = "00000";
inline constexpr std::string_view warning = "01000";
inline constexpr std::string_view protocol_violation = "08P01";
inline constexpr std::string_view feature_not_supported = "0A000";
inline constexpr std::string_view invalid_parameter_value = "22023";
inline constexpr std::string_view invalid_authorization_specification = "28000";
inline constexpr std::string_view invalid_password = "28P01";
inline constexpr std::string_view syntax_error = "42601";
inline constexpr std::string_view undefined_object = "42704";
inline constexpr std::string_view cant_change_runtime_param = "55P02";
inline constexpr std::string_view query_canceled = "57014";
inline constexpr std::string_view admin_shutdown = "57P01";
inline constexpr std::string_view crash_shutdown = "57P02";
inline constexpr std::string_view cannot_connect_now = "57P03";
inline constexpr std::string_view internal_error = "XX000";
}  // namespace sqlstate

}  // namespace pgtorii::protocol
