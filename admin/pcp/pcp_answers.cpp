#include "admin/pcp/pcp_answers.hpp"

#include "admin/show/pool_tables.hpp"
#include "ha/view/cluster_config.hpp"
#include "protocol/pcp_packet.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <vector>

namespace pgtorii::admin {

namespace {

using protocol::add_pcp_packet;

constexpr std::string_view complete = "CommandComplete";

void add_texts(std::string& body, std::span<const std::string> texts)
{
    for (const auto& each : texts) body.append(each).push_back('\0');
}

/// Appends a packet with one row: a tag followed by null-terminated strings.
void add_row(std::string& to, char letter, std::string_view tag, std::span<const std::string> row)
{
    std::string body{tag};
    body.push_back('\0');
    add_texts(body, row);
    protocol::add_raw_pcp_packet(to, letter, body);
}

void add_size(std::string& to, char letter, std::size_t row_count)
{
    add_pcp_packet(to, letter, {"ArraySize", std::to_string(row_count)});
}

/// Returns Pgpool-II's status code: 0 unused, 1 waiting, 2 up, 3 down or in quarantine.
int status_code_of(ha::node_status status)
{
    return std::min(static_cast<int>(status), 3);
}

std::string_view role_code_of(std::string_view role)
{
    constexpr std::array<std::string_view, 4> words{"main", "replica", "primary", "standby"};
    constexpr std::array<std::string_view, 4> numbers{"0", "1", "2", "3"};
    const auto* const found = std::ranges::find(words, role);
    return numbers.at(static_cast<std::size_t>(found - words.begin()));
}

std::vector<std::string> node_row(const ha::node_view& node, const admin_source& source)
{
    // Pgpool-II scales weights to the largest value of random().
    constexpr double weight_max = 2147483647;
    const bool by_time = ha::measures_delay_by_time(source.settings);
    const bool is_primary = node.id == source.view->primary;
    const auto delay = by_time ? node.replication_delay_time.count() : node.replication_delay;
    const auto changed = std::chrono::duration_cast<std::chrono::seconds>(
        node.last_status_change.time_since_epoch());
    std::vector<std::string> row{node.hostname,
                                 std::to_string(node.port),
                                 std::to_string(status_code_of(node.status)),
                                 node.status == ha::node_status::quarantine ? "1" : "0",
                                 std::string{pg_status_of(node, source.settings)},
                                 fmt::format("{:.6f}", node.weight_normalized * weight_max),
                                 std::string{role_code_of(role_of(node, source))},
                                 std::string{pg_role_of(node, source)}};
    // Pgpool-II 4.4 added this flag. Clients read fields by position, so those of 4.3 must not get
    // it.
    if (source.settings.pcp_client_version != config::pcp_version::v4_3)
        row.emplace_back(by_time ? "1" : "0");
    row.push_back(std::to_string(is_primary ? 0 : delay));
    row.push_back(node.replication_state);
    row.push_back(node.replication_sync_state);
    row.push_back(std::to_string(changed.count()));
    return row;
}

/// Returns the number of fields that pcp_proc_info of this version prints for a connection.
std::size_t process_field_count(config::pcp_version version)
{
    switch (version) {
    case config::pcp_version::v4_3:
    case config::pcp_version::v4_4: return 17;
    case config::pcp_version::v4_5:
    case config::pcp_version::v4_6: return 18;  // adds the load balance node
    case config::pcp_version::v4_7: break;
    }
    return 21;  // adds the client's host, port and statement
}

}  // namespace

void add_pcp_success(std::string& to, char letter)
{
    add_pcp_packet(to, letter, {complete});
}

void add_node_count(std::string& to, const admin_source& source)
{
    const auto count = source.view ? source.view->nodes.size() : 0;
    add_pcp_packet(to, 'l', {complete, std::to_string(count)});
}

ha::outcome add_node_info(std::string& to, const admin_source& source, int node,
                          std::string_view text)
{
    const std::span nodes =
        source.view ? std::span{source.view->nodes} : std::span<const ha::node_view>{};
    const auto index = static_cast<std::size_t>(node);
    if (node != -1 && (node < 0 || index >= nodes.size())) {
        return ha::refusal{.message = "informing node info failed",
                           .detail = fmt::format("invalid node ID : {}", text)};
    }
    const auto shown = node == -1 ? nodes : nodes.subspan(index, 1);
    add_size(to, 'i', shown.size());
    for (const auto& each : shown) add_row(to, 'i', "NodeInfo", node_row(each, source));
    add_pcp_success(to, 'i');
    return std::nullopt;
}

void add_process_count(std::string& to, const admin_source& source)
{
    std::vector<std::string> texts{std::string{}};
    for (const auto& row : pool_processes_table(source).rows) {
        if (row.front() != "0") texts.push_back(row.front());
    }
    texts.front() = std::to_string(texts.size() - 1);
    add_row(to, 'n', complete, texts);
}

ha::outcome add_process_info(std::string& to, const admin_source& source, int process,
                             std::string_view text)
{
    auto rows = pool_pools_table(source).rows;
    if (process != 0) {
        const auto wanted = std::to_string(process);
        const auto processes = pool_processes_table(source).rows;
        const bool exists = std::ranges::any_of(
            processes, [&wanted](const auto& each) { return each.front() == wanted; });
        if (!exists) {
            return ha::refusal{.message = "informing process info failed",
                               .detail = fmt::format("invalid process ID : {}", text)};
        }
        std::erase_if(rows, [&wanted](const auto& each) { return each.front() != wanted; });
    }
    add_size(to, 'p', rows.size());
    const auto field_count = process_field_count(source.settings.pcp_client_version);
    for (const auto& each : rows)
        add_row(to, 'p', "ProcessInfo", std::span{each}.first(field_count));
    add_pcp_success(to, 'p');
    return std::nullopt;
}

ha::outcome add_health_check(std::string& to, const admin_source& source, int node)
{
    constexpr auto message = "informing health check stats info failed";
    const auto node_count = source.view ? source.view->nodes.size() : 0;
    if (node < 0 || static_cast<std::size_t>(node) > node_count) {
        return ha::refusal{.message = message, .detail = fmt::format("invalid node ID {}", node)};
    }
    const auto rows = pool_health_check_stats_table(source).rows;
    const auto found =
        std::ranges::find(rows, std::to_string(node), [](const auto& row) { return row.front(); });
    if (found == rows.end()) {
        return ha::refusal{.message = message,
                           .detail = fmt::format("stats data for node ID {} does not exist", node)};
    }
    add_row(to, 'h', complete, *found);
    return std::nullopt;
}

void add_failovers(std::string& to, const admin_source& source)
{
    const auto rows = pool_failovers_table(source).rows;
    add_size(to, 'y', rows.size());
    for (const auto& each : rows) add_row(to, 'y', "Failover", each);
    add_pcp_success(to, 'y');
}

void add_pool_status(std::string& to, const admin_source& source,
                     bool (*is_visible)(std::string_view parameter))
{
    auto rows = pool_status_table(source).rows;
    if (is_visible)
        std::erase_if(rows, [&](const auto& each) { return !is_visible(each.front()); });
    // Unlike the other row counts, this one is sent as a binary integer.
    std::string size{"ArraySize"};
    size.push_back('\0');
    const auto count = static_cast<std::uint32_t>(rows.size());
    for (const int shift : {24, 16, 8, 0}) size += static_cast<char>(count >> shift & 0xff);
    protocol::add_raw_pcp_packet(to, 'b', size);
    for (const auto& each : rows) add_row(to, 'b', "ProcessConfig", each);
    add_pcp_success(to, 'b');
}

}  // namespace pgtorii::admin
