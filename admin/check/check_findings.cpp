#include "admin/check/check_findings.hpp"

#include "config/text/text.hpp"
#include "ha/view/error.hpp"
#include "ha/view/shell_word.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::admin::check {

config::diagnostic finding(config::severity level, std::string place, std::string_view message,
                           std::string_view hint)
{
    return {level, std::move(place), 0, config::printable(message), config::printable(hint)};
}

std::string place_of(const ha::node_config& node)
{
    return fmt::format("node {} ({}:{})", node.id, node.hostname, node.port);
}

std::string shortened(const std::string& words)
{
    constexpr std::size_t length_max = 300;
    return words.size() > length_max ? words.substr(0, length_max) + "..." : words;
}

std::string cause_of(const ha::observation& seen)
{
    if (!seen.message.empty()) return shortened(seen.message);
    // Its text names the time limit of another check.
    if (seen.failure == ha::errc::check_late) return "no response within connect_timeout";
    return seen.failure.message();
}

std::string sql_name(std::string_view name)
{
    std::string quoted = "\"";
    for (const char each : name) quoted.append(each == '"' ? 2 : 1, each);
    return quoted + '"';
}

std::string passwd_call(const configuration& of, std::string_view user)
{
    return fmt::format("pgtorii passwd -m -u {} -f {}", ha::shell_word(user),
                       ha::shell_word(of.file));
}

}  // namespace pgtorii::admin::check
