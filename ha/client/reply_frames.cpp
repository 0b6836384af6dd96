#include "ha/client/reply_frames.hpp"

#include "ha/view/number_text.hpp"

namespace pgtorii::ha {

std::optional<std::uint64_t> lsn_from(std::string_view text)
{
    const auto slash = text.find('/');
    if (slash == std::string_view::npos) return std::nullopt;
    const auto high = number_from<std::uint32_t>(text.substr(0, slash), 16);
    const auto low = number_from<std::uint32_t>(text.substr(slash + 1), 16);
    if (!high || !low) return std::nullopt;
    return std::uint64_t{*high} << 32 | *low;
}

std::optional<std::uint32_t> timeline_from(std::string_view wal_file_name)
{
    return number_from<std::uint32_t>(wal_file_name.substr(0, 8), 16);
}

}  // namespace pgtorii::ha
