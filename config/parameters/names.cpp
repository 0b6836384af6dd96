#include "config/parameters/names.hpp"

#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <vector>

namespace pgtorii::config {
namespace {

/// Letters to insert, delete, change or swap with the next one to make `b` of `a`.
std::size_t edit_distance(std::string_view a, std::string_view b)
{
    std::vector<std::size_t> before(b.size() + 1);
    std::vector<std::size_t> above(b.size() + 1);
    std::vector<std::size_t> current(b.size() + 1);
    for (std::size_t j = 0; j <= b.size(); ++j) above[j] = j;
    for (std::size_t i = 1; i <= a.size(); ++i) {
        current[0] = i;
        for (std::size_t j = 1; j <= b.size(); ++j) {
            current[j] = std::min(
                {above[j] + 1, current[j - 1] + 1, above[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                current[j] = std::min(current[j], before[j - 2] + 1);
        }
        before.swap(above);
        above.swap(current);
    }
    return above[b.size()];
}

}  // namespace

named_parameter find_named(std::string_view name)
{
    if (const auto* plain = find_plain(name)) return {plain, 0, {}};
    const auto* row = find_indexed_prefix(name);
    if (row == nullptr) return {};
    const auto digits = name.substr(row->name.size());
    named_parameter found{row, 0, {}};
    const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), found.index);
    const bool is_number =
        !digits.empty() && digits.find_first_not_of("0123456789") == std::string_view::npos;
    if (!is_number)
        found.failure = {fmt::format("invalid index value for parameter {}", in_quotes(name)),
                         fmt::format("Append a number to {0}: {0}0, {0}1 and so on.", row->name)};
    else if (read.ec != std::errc() || found.index > index_max(*row))
        found.failure = {fmt::format("invalid index {} for configuration parameter \"{}\"",
                                     std::string(digits.substr(0, 20)), row->name),
                         fmt::format("The index must be between 0 and {}.", index_max(*row))};
    return found;
}

std::string advice_on_unknown(std::string_view name)
{
    if (name == "include_dir" || name == "include_if_exists")
        return "Write include = 'file' for each file.";
    constexpr std::size_t length_max = 64;
    if (name.size() > length_max) return {};

    const auto lower = lower_case(name);
    if (find_named(lower).row != nullptr) return fmt::format("Perhaps you meant \"{}\".", lower);
    const auto stem = without_digits(lower);
    std::size_t least = std::max<std::size_t>(2, name.size() / 4) + 1;
    const parameter* nearest = nullptr;
    for_each_parameter([&](const section&, const parameter& row) {
        if (!row.alias_of.empty()) return;
        const auto distance = edit_distance(row.slots == slots::none ? lower : stem, row.name);
        if (distance >= least) return;
        least = distance;
        nearest = &row;
    });
    if (nearest == nullptr) return {};
    const auto digits = nearest->slots == slots::none ? "" : lower.substr(stem.size());
    const bool is_missing_index = nearest->slots != slots::none && digits.empty();
    return fmt::format("Perhaps you meant \"{}{}\".", nearest->name,
                       is_missing_index ? "0" : digits);
}

}  // namespace pgtorii::config
