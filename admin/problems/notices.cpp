#include "admin/problems/notices.hpp"

#include "admin/problems/rule_table.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>

namespace pgtorii::admin::problems {
namespace {

constexpr std::string_view watchdog_settings_code = "watchdog_settings_differ";
constexpr std::string_view disk_space_code = "disk_space_low";

}  // namespace

bool is_muted(const configuration& conf, std::string_view code, std::string_view subject)
{
    const auto specific = fmt::format("{}:{}", code, subject);
    return std::ranges::any_of(conf.values.muted_notices.items, [&](const std::string& each) {
        return equals_ignoring_case(each, code) || equals_ignoring_case(each, specific);
    });
}

std::vector<problem> as_notices(const configuration& conf, std::vector<problem> found)
{
    std::erase_if(found,
                  [&](const problem& each) { return is_muted(conf, each.code, each.subject); });
    for (auto& each : found) each.level = severity::notice;
    return found;
}

std::vector<std::string> unknown_muted_notices(const configuration& conf)
{
    auto unknown = conf.values.muted_notices.items;
    std::erase_if(unknown, [](const std::string& item) {
        const auto code = lower_case(item.substr(0, item.find(':')));
        return code == watchdog_settings_code || code == disk_space_code ||
               std::ranges::any_of(rule_table(), [&code](const rule& each) {
                   return each.listed_as == listing::notice && each.code == code;
               });
    });
    return unknown;
}

std::vector<problem> find_watchdog_notices(const ha::watchdog_report& report)
{
    const auto* const self = report.find(report.self);
    if (!self || self->is_witness) return {};
    std::vector<problem> found;
    for (const auto& each : report.members) {
        if (each.is_witness || each.different_settings.empty()) continue;
        found.push_back(
            {.code = watchdog_settings_code,
             .subject = std::to_string(each.id),
             .message = fmt::format(
                 "watchdog node {} has different settings, and the leader's apply", each.id),
             .detail = each.different_settings + '.',
             .hint = "Use the same values on all watchdog nodes, and run pgtorii reload."});
    }
    return found;
}

std::vector<problem> find_disk_notices(const std::filesystem::space_info& space)
{
    constexpr std::uintmax_t megabyte = 1024 * 1024;
    if (space.available >= std::min(space.capacity / 10, 1024 * megabyte)) return {};
    return {{.code = disk_space_code,
             .message = "the file system of work_dir is nearly full",
             .detail = fmt::format("{} of {} MB are available.", space.available / megabyte,
                                   space.capacity / megabyte),
             .hint = "Free some space. A server or a log on that file system can fail."}};
}

}  // namespace pgtorii::admin::problems
