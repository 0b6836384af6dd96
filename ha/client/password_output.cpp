#include "ha/client/password_output.hpp"

#include "ha/view/number_text.hpp"

#include <algorithm>
#include <cstdint>

namespace pgtorii::ha {

password_output parse_password_output(std::string_view text, std::chrono::seconds default_lifetime)
{
    constexpr std::uint64_t lifetime_seconds_max = 86'400;
    text = text.substr(0, text.find_last_not_of("\r\n") + 1);
    const auto line_end = text.find('\n');
    auto password = text.substr(0, line_end);
    if (password.ends_with('\r')) password.remove_suffix(1);
    if (password.empty()) return {.failure = "the first line of its output is empty"};
    if (password.contains('\0')) return {.failure = "its output contains a zero byte"};
    auto lifetime = default_lifetime;
    if (line_end != text.npos) {
        const auto seconds = number_from<std::uint64_t>(text.substr(line_end + 1), 10);
        if (!seconds)
            return {.failure = "its output after the first line is not a number of seconds"};
        lifetime =
            std::chrono::seconds(std::clamp<std::uint64_t>(*seconds, 1, lifetime_seconds_max));
    }
    return {.password = std::make_shared<const config::secret>(password), .lifetime = lifetime};
}

}  // namespace pgtorii::ha
