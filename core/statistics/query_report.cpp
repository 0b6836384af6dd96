#include "core/statistics/query_report.hpp"

#include <algorithm>
#include <tuple>

namespace pgtorii::core {

namespace {

auto merge_key(const query_row* row)
{
    return std::tie(row->identity->fingerprint, row->identity->user, row->identity->database);
}

}  // namespace

query_report sum_reports(std::span<const query_report> parts,
                         const std::optional<std::pair<std::string, std::string>>& viewer)
{
    query_report sum;
    std::vector<const query_row*> visible;  // rows are large, so pointers are sorted
    for (const auto& part : parts) {
        sum.evictions += part.evictions;
        sum.bytes += part.bytes;
        sum.bytes_max += part.bytes_max;
        sum.since = std::max(sum.since, part.since);
        for (const auto& row : part.rows) {
            const auto& id = *row.identity;
            if (!viewer || (id.login_user == viewer->first && id.user == viewer->second))
                visible.push_back(&row);
        }
    }
    std::ranges::sort(visible, {}, merge_key);
    std::vector<query_row> merged;
    for (const auto* const row : visible) {
        if (merged.empty() || merge_key(&merged.back()) != merge_key(row))
            merged.push_back(*row);
        else
            merged.back().counts += row->counts;
    }
    std::vector<query_row*> order;
    for (auto& row : merged) order.push_back(&row);
    std::ranges::sort(order, {},
                      [](query_row* row) { return std::pair{-row->counts.total_time, row}; });
    sum.rows.reserve(order.size());
    for (auto* const row : order) sum.rows.push_back(std::move(*row));
    return sum;
}

}  // namespace pgtorii::core
