#include "admin/problems/wording.hpp"

#include "ha/view/shell_word.hpp"

#include <fmt/format.h>

namespace pgtorii::admin::problems {

std::string shortened(const std::string& message)
{
    constexpr std::size_t length_max = 300;
    return message.size() > length_max ? message.substr(0, length_max) + "..." : message;
}

std::string sql_name(std::string_view name)
{
    std::string quoted = "\"";
    for (const char each : name) quoted.append(each == '"' ? 2 : 1, each);
    return quoted + '"';
}

std::string passwd_command(const configuration& conf, std::string_view user)
{
    return fmt::format("pgtorii passwd -m -u {} -f {}", ha::shell_word(user),
                       ha::shell_word(conf.file));
}

std::string hint_for_manager(const configuration& conf, std::string_view hint)
{
    constexpr std::string_view command = "pgtorii rejoin";
    if (!conf.cluster.failover.has_manager || !hint.contains(command)) return std::string{hint};
    std::string kept;
    while (!hint.empty()) {
        const auto end = hint.find(". ");
        const auto sentence = end == hint.npos ? hint : hint.substr(0, end + 2);
        if (!sentence.contains(command)) kept += sentence;
        hint.remove_prefix(sentence.size());
    }
    if (kept.ends_with('.')) kept += ' ';
    return kept + (conf.values.cluster_manager == config::failover_manager::patroni
                       ? "Use Patroni to start or rebuild a server: see patronictl list."
                       : "Use the cluster manager to start or rebuild a server.");
}

std::string place_of(const ha::node_config& node)
{
    return fmt::format("node {} ({}:{})", node.id, node.hostname, node.port);
}

}  // namespace pgtorii::admin::problems
