#include "admin/problems/wording.hpp"

#include "ha/view/shell_word.hpp"

#include <fmt/format.h>

namespace pgtorii::admin::problems {

std::string shortened(const std::string& words)
{
    constexpr std::size_t length_max = 300;
    return words.size() > length_max ? words.substr(0, length_max) + "..." : words;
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

}  // namespace pgtorii::admin::problems
