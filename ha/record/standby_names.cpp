#include "ha/record/standby_names.hpp"

#include "core/base/ascii.hpp"
#include "ha/view/number_text.hpp"

#include <algorithm>

namespace pgtorii::ha {

std::string normalized_name(std::string_view name)
{
    return lower_case(name.substr(0, 63));
}

bool standby_names::matches(std::string_view application_name) const
{
    const auto wanted = normalized_name(application_name);
    return std::ranges::any_of(names,
                               [&](const auto& each) { return each == "*" || each == wanted; });
}

standby_names parse_standby_names(std::string_view setting)
{
    constexpr std::string_view separators = " \t\r\n\f\v,()";
    standby_names parsed;
    std::string word;
    const auto end_word = [&] {
        if (!word.empty()) parsed.names.push_back(normalized_name(word));
        word.clear();
    };
    bool is_quoted = false;
    for (std::size_t i = 0; i < setting.size(); ++i) {
        const char c = setting[i];
        if (is_quoted && setting.substr(i, 2) == "\"\"") {
            word += setting[++i];
        } else if (c == '"') {
            is_quoted = !is_quoted;
        } else if (is_quoted || !separators.contains(c)) {
            word += c;
        } else {
            end_word();
            if (c != '(' || parsed.names.empty()) continue;
            parsed.count = number_from<int>(parsed.names.back(), 10).value_or(1);
            parsed.names.clear();
        }
    }
    end_word();
    parsed.count = parsed.names.empty() ? 0 : std::max(parsed.count, 1);
    return parsed;
}

}  // namespace pgtorii::ha
