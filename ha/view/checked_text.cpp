#include "ha/view/checked_text.hpp"

#include <boost/crc.hpp>

#include <algorithm>

namespace pgtorii::ha {

std::uint32_t checksum_of(std::string_view text)
{
    boost::crc_optimal<32, 0x1EDC6F41, 0xFFFFFFFF, 0xFFFFFFFF, true, true> sum;  // CRC-32C
    sum.process_bytes(text.data(), text.size());
    return sum.checksum();
}

std::optional<std::string_view> take_text_line(std::string_view& rest, std::string_view name)
{
    const auto end = rest.find('\n');
    if (end == std::string_view::npos) return std::nullopt;
    const auto line = rest.substr(0, end);
    const bool is_named =
        line.starts_with(name) && line.size() > name.size() && line[name.size()] == ' ';
    if (!is_named) return std::nullopt;
    rest.remove_prefix(end + 1);
    return line.substr(name.size() + 1);
}

std::string_view take_word(std::string_view& rest)
{
    const auto word = rest.substr(0, rest.find(' '));
    rest.remove_prefix(std::min(word.size() + 1, rest.size()));
    return word;
}

}  // namespace pgtorii::ha
