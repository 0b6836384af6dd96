#include "ha/patroni/patroni_api.hpp"

#include "core/base/ascii.hpp"
#include "ha/view/number_text.hpp"

#include <boost/json/parse.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace pgtorii::ha {
namespace {

const boost::json::value& value_at(const boost::json::value& from, std::string_view pointer)
{
    static const boost::json::value none;
    error_code missing;
    const auto* const found = from.find_pointer(pointer, missing);
    return found ? *found : none;
}

std::string text_at(const boost::json::value& from, std::string_view pointer)
{
    const auto* const text = value_at(from, pointer).if_string();
    return text ? std::string{std::string_view{*text}} : std::string{};
}

std::uint32_t newest_timeline_in(const patroni_answer& answer)
{
    std::uint32_t newest = 0;
    for (const auto& each : answer.members) newest = std::max(newest, each.timeline);
    return newest;
}

std::uint64_t choose_identifier(const std::vector<patroni_answer>& answers, known_cluster known)
{
    const auto count_of = [&](std::uint64_t identifier) {
        return std::ranges::count(answers, identifier, &patroni_answer::system_identifier);
    };
    const auto total = std::ssize(answers);
    for (const auto& each : answers) {
        if (each.system_identifier == 0) continue;
        const auto count = count_of(each.system_identifier);
        const bool prevails = known.system_identifier == 0
                                  ? count + count_of(0) == total || 2 * count > total
                                  : count == total && !known.responds;
        if (prevails) return each.system_identifier;
    }
    return known.system_identifier;
}

}  // namespace

std::optional<patroni_url> parse_patroni_url(std::string_view text)
{
    patroni_url url{.uses_tls = text.starts_with("https://")};
    if (url.uses_tls || text.starts_with("http://")) text.remove_prefix(text.find("//") + 2);
    if (text.ends_with('/')) text.remove_suffix(1);
    if (const auto colon = text.rfind(':'); colon != text.npos && !text.ends_with(']')) {
        url.port = number_from<int>(text.substr(colon + 1), 10).value_or(0);
        text = text.substr(0, colon);
    }
    const bool is_bracketed = text.starts_with('[') && text.ends_with(']');
    url.host = is_bracketed ? text.substr(1, text.size() - 2) : text;
    const bool is_host = !url.host.empty() && std::ranges::all_of(url.host, [&](unsigned char c) {
        return std::isalnum(c) != 0 || c == '.' || c == '-' || c == '_' ||
               (is_bracketed && c == ':');
    });
    if (!is_host || url.port < 1 || url.port > 65535) return std::nullopt;
    return url;
}

std::optional<std::vector<patroni_member>> parse_patroni_cluster(std::string_view body)
{
    error_code malformed;
    const auto cluster = boost::json::parse(body, malformed);
    const auto* const list = value_at(cluster, "/members").if_array();
    if (!list || list->empty()) return std::nullopt;
    constexpr int default_port = 5432;  // connect_address may lack one
    std::vector<patroni_member> members;
    for (const auto& each : *list) {
        // Patroni treats every value except false, zero and the empty string as true.
        const auto& tag = value_at(each, "/tags/noloadbalance");
        const auto& port = value_at(each, "/port");
        const auto role = text_at(each, "/role");
        members.push_back(
            {.name = text_at(each, "/name"),
             .host = text_at(each, "/host"),
             .port = port.is_null() ? default_port : port.to_number<int>(malformed),
             .is_leader = role == "leader" || role == "standby_leader",
             .has_no_load_balance = !tag.is_null() && tag != false && tag != 0 && tag != "",
             .timeline = value_at(each, "/timeline").to_number<std::uint32_t>(malformed)});
    }
    return members;
}

patroni_status parse_patroni_status(std::string_view body)
{
    error_code malformed;
    const auto member = boost::json::parse(body, malformed);
    const auto identifier = text_at(member, "/database_system_identifier");
    const auto role = text_at(member, "/role");
    const auto store_time = value_at(member, "/dcs_last_seen").to_number<std::uint64_t>(malformed);
    return {.system_identifier = number_from<std::uint64_t>(identifier, 10).value_or(0),
            .is_leader = role == "primary" || role == "master" || role == "standby_leader",
            .store_time = malformed ? std::nullopt : std::optional{store_time}};
}

patroni_answer choose_answer(const std::vector<patroni_answer>& answers, known_cluster known)
{
    const auto own = choose_identifier(answers, known);
    if (auto conflict = describe_different_clusters(answers); own == 0 && !conflict.empty())
        return {.failure = std::move(conflict)};
    const patroni_answer* best = nullptr;
    std::string failure;
    for (const auto& each : answers) {
        if (!each.failure.empty()) {
            if (failure.empty()) failure = each.failure;
        } else if (each.system_identifier != own) {
            failure =
                fmt::format("{} leads to another cluster: its system identifier is {}, not {}",
                            each.url, each.system_identifier, own);
        } else if (!best || newest_timeline_in(each) > newest_timeline_in(*best)) {
            best = &each;
        }
    }
    return best ? *best : patroni_answer{.failure = failure};
}

std::string describe_different_clusters(const std::vector<patroni_answer>& answers)
{
    std::set<std::uint64_t> identifiers;
    std::string text = "patroni_urls lead to different clusters";
    for (const auto& each : answers) {
        if (each.system_identifier == 0) continue;
        text += fmt::format("{} {} has system identifier {}", identifiers.empty() ? ':' : ',',
                            each.url, each.system_identifier);
        identifiers.insert(each.system_identifier);
    }
    return identifiers.size() > 1 ? text : std::string{};
}

manager_report match_members(std::vector<patroni_member>& members,
                             const std::vector<node_config>& nodes, const address_test& has_address)
{
    manager_report report;
    for (auto& member : members) {
        auto found = std::ranges::find_if(nodes, [&](const node_config& node) {
            return node.is_configured && node.port == member.port &&
                   (lower_case(node.hostname) == lower_case(member.host) ||
                    has_address(node.id, member));
        });
        // Fall back to matching by name, but not for discovered nodes: such a node would be the
        // member's previous address.
        if (found == nodes.end() && !member.name.empty())
            found = std::ranges::find_if(nodes, [&](const node_config& node) {
                return !node.is_discovered && node.application_name == member.name;
            });
        member.node = found == nodes.end() ? -1 : found->id;
        if (member.is_leader) {
            report.has_leader = true;
            report.leader = member.node;
        }
        if (member.has_no_load_balance && member.node >= 0)
            report.no_load_balance.push_back(member.node);
    }
    return report;
}

void keep_tags(manager_report& report, const std::vector<patroni_member>& members,
               const std::vector<int>& tagged)
{
    for (const int node : tagged) {
        if (std::ranges::count(members, node, &patroni_member::node) == 0)
            report.no_load_balance.push_back(node);
    }
}

const server_evidence* other_writable_server(const cluster_evidence& observed, int candidate)
{
    for (const auto& each : observed.servers) {
        const bool was_writable = each.has_facts && !each.facts.in_recovery;
        const bool may_write = each.is_writable() || each.id() == observed.primary ||
                               (was_writable && each.is_unverified);
        if (may_write && each.id() != candidate) return &each;
    }
    return nullptr;
}

}  // namespace pgtorii::ha
