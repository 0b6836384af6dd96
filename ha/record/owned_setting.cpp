#include "ha/record/owned_setting.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/record/synchronous.hpp"

#include <algorithm>
#include <fmt/format.h>
#include <fmt/ranges.h>

namespace pgtorii::ha {
namespace {

/// A name that matches no standby, so commits wait. "*" would match any replication client.
constexpr std::string_view no_standby_name = "pgtorii_no_standby";

std::string quoted_standby_name(std::string_view name)
{
    std::string text = "\"";
    for (const char c : name.substr(0, 63)) text.append(c == '"' ? 2 : 1, c);
    return text + '"';
}

}  // namespace

std::string setting_for(const std::vector<const server_evidence*>& standbys,
                        const failover_config& config)
{
    std::vector<std::string> names;
    for (const auto* each : standbys)
        names.push_back(quoted_standby_name(each->config.application_name));
    if (names.empty() && config.synchronous_mode != config::sync_mode::strict) return {};
    if (names.empty()) names.emplace_back(no_standby_name);
    return fmt::format("ANY {} ({})",
                       std::min<std::ptrdiff_t>(config.synchronous_node_count, std::ssize(names)),
                       fmt::join(names, ", "));
}

void extend_sync_record(cluster_record& record, const cluster_evidence& observed,
                        const std::string& setting)
{
    const auto listed = parse_standby_names(setting);
    const auto& receivers = observed.find(record.primary)->facts.receivers;
    auto& sync = record.sync;
    sync.count = std::min(sync.count, listed.count);
    for (const auto& name : listed.names) {
        int owner_count = 0;
        for (const auto& each : observed.servers) {
            const bool has_name = normalized_name(each.config.application_name) == name ||
                                  standby_name_of(record, each) == name;
            if (!has_name || !each.config.is_configured || each.id() == record.primary) continue;
            record.edit(each.id()).sync = sync_role::member;
            ++owner_count;
        }
        const auto connection_count = std::ranges::count_if(receivers, [&](const auto& row) {
            return normalized_name(row.application_name) == name && row.state != "backup";
        });
        // An unknown standby may confirm commits under this name, so assume no synchronous
        // guarantee.
        if (connection_count > owner_count || (owner_count == 0 && name != no_standby_name))
            sync.count = 0;
    }
}

void replace_sync_record(cluster_record& record, const cluster_evidence& observed,
                         const std::string& setting, std::uint64_t minimum_lsn)
{
    if (record.nodes.size() > observed.servers.size()) record.nodes.resize(observed.servers.size());
    for (auto& node : record.nodes) node.sync = sync_role::none;
    record.sync.setting = setting;
    record.sync.count = parse_standby_names(setting).count;
    record.sync.is_changing = false;
    raise_minimum_lsn(record, minimum_lsn);
    extend_sync_record(record, observed, setting);
}

bool is_record_exact(const cluster_record& record, const cluster_evidence& observed)
{
    cluster_record exact{.primary = record.primary, .sync = record.sync, .nodes = record.nodes};
    replace_sync_record(exact, observed, record.sync.setting, 0);
    return exact.sync == record.sync && exact.nodes == record.nodes;
}

}  // namespace pgtorii::ha
