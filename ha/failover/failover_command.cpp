#include "ha/failover/failover_command.hpp"

#include "ha/view/shell_word.hpp"

#include <utility>

namespace pgtorii::ha {
namespace {

/// Scripts expect an empty quoted string where there is no server.
constexpr std::string_view no_text = "\"\"";

std::string number_of(const node_config* server)
{
    return std::to_string(server ? server->id : -1);
}

/// Returns the value so that the shell reads it literally, within these quotes (0: none).
std::string escaped(const std::string& value, char quote)
{
    const auto word = shell_word(value);
    return quote == 0 || word == value ? word : quote + word + quote;
}

std::string port_of(const node_config* server)
{
    return server ? std::to_string(server->port) : std::string{no_text};
}

std::string value_of(char placeholder, const command_servers& servers, char quote)
{
    const auto text_of = [quote](const node_config* server, std::string node_config::* member) {
        return server ? escaped(server->*member, quote) : std::string{no_text};
    };
    switch (placeholder) {
    case 'd': return number_of(servers.subject);
    case 'h': return text_of(servers.subject, &node_config::hostname);
    case 'p': return port_of(servers.subject);
    case 'D': return text_of(servers.subject, &node_config::data_directory);
    case 'm': return number_of(servers.successor);
    case 'H': return text_of(servers.successor, &node_config::hostname);
    case 'r': return port_of(servers.successor);
    case 'R': return text_of(servers.successor, &node_config::data_directory);
    case 'M': return std::to_string(servers.old_main);
    case 'P': return number_of(servers.old_primary);
    case 'N': return text_of(servers.old_primary, &node_config::hostname);
    case 'S': return port_of(servers.old_primary);
    case '%': return "%";
    default: return {};
    }
}

}  // namespace

std::string expand_placeholders(std::string_view command, const command_servers& servers)
{
    std::string line;
    char quote = 0;
    bool is_escaped = false;
    for (std::size_t i = 0; i < command.size(); ++i) {
        const char c = command[i];
        const bool is_literal = std::exchange(is_escaped, false);
        if (c == '%') {
            if (++i < command.size()) line += value_of(command[i], servers, quote);
            continue;
        }
        line += c;
        if (is_literal) continue;
        is_escaped = c == '\\' && quote != '\'';
        if (c == quote)
            quote = 0;
        else if (quote == 0 && (c == '"' || c == '\''))
            quote = c;
    }
    return line;
}

}  // namespace pgtorii::ha
