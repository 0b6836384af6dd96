#include "ha/monitor/down_request.hpp"

#include "ha/view/number_text.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

/// Takes the first word off the line.
std::string_view next_word(std::string_view& line)
{
    line.remove_prefix(std::min(line.find_first_not_of(line_blanks), line.size()));
    const auto word = line.substr(0, line.find_first_of(line_blanks));
    line.remove_prefix(word.size());
    return word;
}

}  // namespace

bool is_marked_down(std::string_view text, int node)
{
    while (!text.empty()) {
        const auto end = std::min(text.find('\n'), text.size());
        auto line = text.substr(0, end);
        text.remove_prefix(std::min(end + 1, text.size()));
        const auto id = number_from<int>(next_word(line), 10);
        if (id == node && next_word(line) == "down") return true;
    }
    return false;
}

}  // namespace pgtorii::ha
