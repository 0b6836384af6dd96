#include "admin/show/console_result.hpp"

#include "core/base/always_assert.hpp"

#include <cstdint>
#include <span>

namespace pgtorii::admin {

void encode(const console_result& result, bool is_extended, protocol::message_buffer& out)
{
    constexpr std::uint32_t text_oid = 25;
    constexpr std::uint32_t int8_oid = 20;
    std::vector<std::size_t> shown;
    std::vector<std::string_view> names;
    std::vector<std::uint32_t> types;
    for (std::size_t i = 0; i < result.columns.size(); ++i) {
        const std::string_view column = result.columns[i];
        if (column.starts_with('*') && !is_extended) continue;
        shown.push_back(i);
        names.push_back(column.substr(column.find_first_not_of("*+")));
        types.push_back(column.contains('+') ? int8_oid : text_oid);
    }
    out.row_description(std::span<const std::string_view>{names}, types);
    std::vector<std::optional<std::string_view>> values(shown.size());
    for (const auto& row : result.rows) {
        always_assert(row.size() == result.columns.size());
        for (std::size_t i = 0; i < shown.size(); ++i) {
            values[i] = row[shown[i]].text();
            if (!values[i] && !is_extended && types[i] == text_oid) values[i] = "";
        }
        out.data_row(std::span<const std::optional<std::string_view>>{values});
    }
    out.command_complete("SHOW");
}

}  // namespace pgtorii::admin
