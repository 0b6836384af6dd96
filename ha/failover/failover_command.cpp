#include "ha/failover/failover_command.hpp"

#include "ha/view/shell_word.hpp"

namespace pgtorii::ha {
namespace {

/// Scripts look for these where there is no server.
constexpr std::string_view no_text = "\"\"";

std::string number_of(const node_config* server)
{
    return std::to_string(server ? server->id : -1);
}

std::string text_of(const node_config* server, std::string node_config::* member)
{
    return server ? shell_word(server->*member) : std::string{no_text};
}

std::string port_of(const node_config* server)
{
    return server ? std::to_string(server->port) : std::string{no_text};
}

std::string value_of(char placeholder, const command_servers& servers)
{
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

std::string fill_in(std::string_view command, const command_servers& servers)
{
    std::string line;
    for (std::size_t i = 0; i < command.size(); ++i) {
        if (command[i] != '%')
            line += command[i];
        else if (++i < command.size())
            line += value_of(command[i], servers);
    }
    return line;
}

}  // namespace pgtorii::ha
