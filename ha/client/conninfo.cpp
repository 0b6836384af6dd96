#include "ha/client/conninfo.hpp"

#include "config/text/text.hpp"
#include "ha/view/number_text.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

constexpr std::string_view conninfo_blanks = " \t\r\n\f\v";

/// Consumes one "name = 'value'" from the start of `rest`, and returns it verbatim.
std::string_view take_setting(std::string_view& rest)
{
    const auto begin = rest;
    std::size_t at = std::min(rest.find('='), rest.size() - 1) + 1;
    at = std::min(rest.find_first_not_of(conninfo_blanks, at), rest.size());
    const bool is_quoted = at < rest.size() && rest[at] == '\'';
    if (is_quoted) ++at;
    for (; at < rest.size(); ++at) {
        if (is_quoted ? rest[at] == '\'' : conninfo_blanks.contains(rest[at])) break;
        if (rest[at] == '\\') ++at;
    }
    at = std::min(at + (is_quoted ? 1 : 0), rest.size());
    rest.remove_prefix(at);
    return begin.substr(0, at);
}

bool is_address_option(std::string_view setting)
{
    const auto name = setting.substr(0, setting.find_first_of(" \t\r\n\f\v="));
    return name == "host" || name == "hostaddr" || name == "port";
}

/// Percent-encodes everything except letters, digits, '.', '-' and '_'.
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

/// Redirects a connection URI by adding host and port as query parameters, which override those
/// before the question mark.
std::string uri_to(std::string_view uri, std::string_view host, int port)
{
    const auto mark = std::min(uri.find('?'), uri.size());
    std::string text{uri.substr(0, mark)};
    text += "?host=" + percent_encoded(host) + "&port=" + std::to_string(port);
    auto rest = uri.substr(std::min(mark + 1, uri.size()));
    while (!rest.empty()) {
        const auto setting = rest.substr(0, rest.find('&'));
        rest.remove_prefix(std::min(setting.size() + 1, rest.size()));
        if (!is_address_option(setting)) text.append("&").append(setting);
    }
    return text;
}

bool is_uri(std::string_view conninfo)
{
    return conninfo.starts_with("postgresql://") || conninfo.starts_with("postgres://");
}

/// Consumes and returns the text before the first character that is in `stops`.
std::string_view take_until(std::string_view& rest, std::string_view stops)
{
    const auto taken = rest.substr(0, rest.find_first_of(stops));
    rest.remove_prefix(taken.size());
    return taken;
}

bool take_char(std::string_view& rest, char expected)
{
    if (!rest.starts_with(expected)) return false;
    rest.remove_prefix(1);
    return true;
}

std::optional<std::string> percent_decoded(std::string_view text)
{
    std::string value;
    for (; !text.empty(); text.remove_prefix(1)) {
        if (text.front() != '%') {
            value += text.front();
            continue;
        }
        const auto byte =
            text.size() < 3 ? std::nullopt : number_from<unsigned>(text.substr(1, 2), 16);
        if (!byte || *byte == 0) return std::nullopt;
        value += static_cast<char>(*byte);
        text.remove_prefix(2);
    }
    return value;
}

std::optional<conninfo_options> read_uri(std::string_view rest)
{
    conninfo_options options;
    bool is_valid = true;
    const auto set = [&](std::string_view name, std::string_view encoded) {
        const auto value = percent_decoded(encoded);
        is_valid = is_valid && value;
        if (value && !value->empty()) options[std::string{name}] = *value;
    };
    rest.remove_prefix(rest.find("://") + 3);
    if (rest.substr(0, rest.find('/')).find('@') != std::string_view::npos) {
        set("user", take_until(rest, ":@"));
        if (take_char(rest, ':')) set("password", take_until(rest, "@"));
        take_char(rest, '@');
    }
    std::string hosts;
    std::string ports;
    for (;;) {
        const bool is_bracketed = take_char(rest, '[');
        hosts += take_until(rest, is_bracketed ? "]" : ":,/?");
        if (is_bracketed && !take_char(rest, ']')) return std::nullopt;
        if (take_char(rest, ':')) ports += take_until(rest, ",/?");
        if (!take_char(rest, ',')) break;
        hosts += ',';
        ports += ',';
    }
    set("host", hosts);
    set("port", ports);
    if (take_char(rest, '/')) set("dbname", take_until(rest, "?"));
    while (take_char(rest, '?') || take_char(rest, '&')) {
        if (rest.empty()) break;
        const auto name = take_until(rest, "=&");
        if (!take_char(rest, '=')) return std::nullopt;
        set(name, take_until(rest, "&"));
    }
    return is_valid && rest.empty() ? std::optional{options} : std::nullopt;
}

/// Removes the quotes and backslashes from a value that take_setting() has returned.
std::optional<std::string> unquoted_value(std::string_view text)
{
    const bool is_quoted = take_char(text, '\'');
    std::string value;
    for (; !text.empty(); text.remove_prefix(1)) {
        if (is_quoted && text.front() == '\'') return value;
        if (take_char(text, '\\') && text.empty()) break;
        value += text.front();
    }
    return is_quoted ? std::nullopt : std::optional{value};
}

}  // namespace

std::optional<conninfo_options> read_conninfo(std::string_view conninfo)
{
    if (is_uri(conninfo)) return read_uri(conninfo);
    conninfo_options options;
    for (;;) {
        conninfo.remove_prefix(
            std::min(conninfo.find_first_not_of(conninfo_blanks), conninfo.size()));
        if (conninfo.empty()) return options;
        auto setting = take_setting(conninfo);
        const auto name = config::trimmed(take_until(setting, "="));
        if (name.empty() || name.find_first_of(conninfo_blanks) != std::string_view::npos ||
            !take_char(setting, '='))
            return std::nullopt;
        setting.remove_prefix(std::min(setting.find_first_not_of(conninfo_blanks), setting.size()));
        auto value = unquoted_value(setting);
        if (!value) return std::nullopt;
        options[std::string{name}] = std::move(*value);
    }
}

std::string conninfo_to(std::string_view conninfo, std::string_view host, int port)
{
    // Keep a string that already has this address: any change of primary_conninfo restarts the WAL
    // receiver, and synchronous commits wait meanwhile.
    if (auto options = read_conninfo(conninfo); options && !options->contains("hostaddr") &&
                                                (*options)["host"] == host &&
                                                (*options)["port"] == std::to_string(port))
        return std::string{conninfo};
    if (is_uri(conninfo)) return uri_to(conninfo, host, port);
    std::string text = "host=" + conninfo_value(host) + " port=" + std::to_string(port);
    for (;;) {
        conninfo.remove_prefix(
            std::min(conninfo.find_first_not_of(conninfo_blanks), conninfo.size()));
        if (conninfo.empty()) return text;
        const auto setting = take_setting(conninfo);
        if (!is_address_option(setting)) text.append(" ").append(setting);
    }
}

std::string_view seal_of(std::string_view conninfo)
{
    if (!conninfo.starts_with(seal_option)) return {};
    conninfo.remove_prefix(seal_option.size());
    return conninfo.substr(0, conninfo.find(' '));
}

std::string_view without_seal(std::string_view conninfo)
{
    if (!conninfo.starts_with(seal_option)) return conninfo;
    const auto end = conninfo.find(' ');
    return end == std::string_view::npos ? std::string_view{} : conninfo.substr(end + 1);
}

std::string conninfo_value(std::string_view value)
{
    std::string text = "'";
    for (const char c : value) {
        if (c == '\'' || c == '\\') text += '\\';
        text += c;
    }
    return text + "'";
}

}  // namespace pgtorii::ha
