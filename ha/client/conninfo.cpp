#include "ha/client/conninfo.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

constexpr std::string_view conninfo_blanks = " \t\r\n\f\v";

/// Removes "name = 'value'" from the head of a string, and gives it as it stands there.
std::string_view take_setting(std::string_view& rest)
{
    const auto begin = rest;
    std::size_t at = std::min(rest.find('='), rest.size() - 1) + 1;
    at = std::min(rest.find_first_not_of(conninfo_blanks, at), rest.size());
    const bool is_quoted = at < rest.size() && rest[at] == '\'';
    if (is_quoted) ++at;
    for (; at < rest.size(); ++at) {
        if (is_quoted ? rest[at] == '\'' : conninfo_blanks.find(rest[at]) != std::string_view::npos)
            break;
        if (rest[at] == '\\') ++at;
    }
    at = std::min(at + (is_quoted ? 1 : 0), rest.size());
    rest.remove_prefix(at);
    return begin.substr(0, at);
}

bool leads_somewhere(std::string_view setting)
{
    const auto name = setting.substr(0, setting.find_first_of(" \t\r\n\f\v="));
    return name == "host" || name == "hostaddr" || name == "port";
}

std::string quoted(std::string_view value)
{
    std::string text = "'";
    for (const char c : value) {
        if (c == '\'' || c == '\\') text += '\\';
        text += c;
    }
    return text + "'";
}

/// For a URI: all but what can't be meant otherwise.
std::string percent_encoded(std::string_view value)
{
    constexpr std::string_view digits = "0123456789ABCDEF";
    std::string text;
    for (const char c : value) {
        const auto byte = static_cast<unsigned char>(c);
        const bool is_plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                              (c >= '0' && c <= '9') || c == '.' || c == '-' || c == '_';
        if (is_plain)
            text += c;
        else
            text += {'%', digits[byte >> 4], digits[byte & 15]};
    }
    return text;
}

/// A parameter comes before what stands in front of the question mark.
std::string uri_to(std::string_view uri, std::string_view host, int port)
{
    const auto mark = std::min(uri.find('?'), uri.size());
    std::string text{uri.substr(0, mark)};
    text += "?host=" + percent_encoded(host) + "&port=" + std::to_string(port);
    auto rest = uri.substr(std::min(mark + 1, uri.size()));
    while (!rest.empty()) {
        const auto setting = rest.substr(0, rest.find('&'));
        rest.remove_prefix(std::min(setting.size() + 1, rest.size()));
        if (!leads_somewhere(setting)) text.append("&").append(setting);
    }
    return text;
}

}  // namespace

std::string conninfo_to(std::string_view conninfo, std::string_view host, int port)
{
    if (conninfo.starts_with("postgresql://") || conninfo.starts_with("postgres://"))
        return uri_to(conninfo, host, port);
    std::string text = "host=" + quoted(host) + " port=" + std::to_string(port);
    for (;;) {
        conninfo.remove_prefix(
            std::min(conninfo.find_first_not_of(conninfo_blanks), conninfo.size()));
        if (conninfo.empty()) return text;
        const auto setting = take_setting(conninfo);
        if (!leads_somewhere(setting)) text.append(" ").append(setting);
    }
}

std::string sql_text(std::string_view text)
{
    std::string constant = "E'";
    for (const char c : text) {
        if (c == '\'' || c == '\\') constant += c;
        constant += c;
    }
    return constant + "'";
}

}  // namespace pgtorii::ha
