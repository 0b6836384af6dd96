#include "admin/commands/control_output.hpp"

#include "admin/cli/arguments.hpp"
#include "config/text/text.hpp"
#include "core/options/command_line.hpp"

#include <boost/json/serialize.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <vector>

namespace pgtorii::admin::control {

namespace {

using row = std::vector<std::string>;

/// Formats a table whose first row is the header. Omits a column that has no values.
std::string table(const std::vector<row>& rows)
{
    const auto width_of = [](const std::string& cell) {
        return static_cast<std::size_t>(
            std::ranges::count_if(cell, [](unsigned char each) { return (each & 0xc0) != 0x80; }));
    };
    std::vector<std::string> lines(rows.size());
    for (std::size_t column = 0; column < rows.front().size(); ++column) {
        std::size_t width = 0;
        for (std::size_t i = 1; i < rows.size(); ++i)
            width = std::max(width, width_of(rows[i][column]));
        if (width == 0) continue;
        width = std::max(width, rows.front()[column].size());
        for (std::size_t i = 0; i < rows.size(); ++i)
            lines[i] +=
                fmt::format("{:<{}}  ", rows[i][column].empty() ? "-" : rows[i][column], width);
    }
    for (auto& each : lines) each.erase(each.find_last_not_of(' ') + 1);
    return fmt::format("{}\n", fmt::join(lines, "\n"));
}

double number(const json::value& object, std::string_view key)
{
    const auto& value = field(object, key);
    return value.is_number() ? value.to_number<double>() : 0;
}

/// Formats a number of bytes with the units and thresholds of pg_size_pretty().
std::string size_text(double size)
{
    for (const auto* const unit : {"bytes", "kB", "MB", "GB"}) {
        if (size < 10 * 1024) return fmt::format("{:.0f} {}", size, unit);
        size /= 1024;
    }
    return fmt::format("{:.0f} TB", size);
}

std::string address_of(const json::value& object, std::string_view port_key = "port")
{
    const auto host = text(object, "host");
    const bool is_ipv6 = host.contains(':');
    return fmt::format("{}:{}", is_ipv6 ? "[" + host + "]" : host, text(object, port_key));
}

/// Returns the name of the server whose ID is under `key`, or the ID if it is no longer configured.
std::string server_name_at(const json::value& object, std::string_view key,
                           const json::value& servers)
{
    const auto name = text(server_with_id(servers, field(object, key)), "name");
    return name.empty() ? text(object, key) : name;
}

std::string detail_and_hint(const json::value& object, std::string_view indent)
{
    std::string lines;
    if (const auto detail = text(object, "detail"); !detail.empty())
        lines += fmt::format("{}DETAIL:  {}\n", indent, detail);
    if (const auto hint = text(object, "hint"); !hint.empty())
        lines += fmt::format("{}HINT:  {}\n", indent, hint);
    return lines;
}

std::string replication_of(const json::value& server)
{
    const auto& streaming = field(server, "streaming");
    if (streaming.is_null()) return {};
    if (streaming == false) return "not streaming";
    return field(server, "synchronous") == true ? "streaming, sync" : "streaming";
}

std::string lag_of(const json::value& server)
{
    if (field(server, "delay_seconds").is_number())
        return fmt::format("{:.1f} s", number(server, "delay_seconds"));
    return field(server, "delay_bytes").is_number() ? size_text(number(server, "delay_bytes")) : "";
}

std::string servers_text(const json::value& status)
{
    std::vector<row> rows{{"ID", "Name", "Address", "Role", "Status", "Upstream", "Replication",
                           "Lag", "Timeline", "Connections"}};
    for (const auto& each : items(status, "servers")) {
        // The status "waiting" is shown as "up": it means only that no client has connected yet.
        const bool is_up = is_serving(each);
        const auto state = is_up ? "up" : text(each, "status");
        const auto reason = text(each, "reason");
        const bool is_primary = field(each, "id") == field(status, "primary");
        // Hide the role and lag of a server that is down and not streaming: they date from its last
        // response.
        const bool is_known = is_up || field(each, "streaming") == true;
        rows.push_back({text(each, "id"), text(each, "name"), address_of(each),
                        is_known ? text(each, "role") : "",
                        reason.empty() ? state : fmt::format("{} ({})", state, reason),
                        server_name_at(each, "upstream", status), replication_of(each),
                        is_known && !is_primary ? lag_of(each) : "",
                        number(each, "timeline") > 0 ? text(each, "timeline") : "",
                        text(each, "connections")});
    }
    const bool is_paused = field(status, "failover_paused") == true;
    return fmt::format("Servers{}\n{}", is_paused ? " (automatic failover is paused)" : "",
                       table(rows));
}

std::string watchdog_text(const json::value& watchdog)
{
    auto watchdog_nodes = items(watchdog, "members");
    std::ranges::sort(watchdog_nodes, {}, [](const auto& each) { return number(each, "id"); });
    std::string leader = "none";
    std::vector<row> rows{{"ID", "Address", "State", "Priority", "Notes"}};
    for (const auto& each : watchdog_nodes) {
        row notes;
        if (field(each, "is_local") == true) notes.emplace_back("this node");
        if (field(each, "is_witness") == true) notes.emplace_back("witness");
        if (!field(each, "trouble").is_null()) notes.push_back(text(each, "trouble"));
        if (field(each, "id") == field(watchdog, "leader"))
            leader = fmt::format("node {} ({})", text(each, "id"), text(each, "host"));
        rows.push_back({text(each, "id"), address_of(each, "pgpool_port"), text(each, "state"),
                        text(each, "priority"), fmt::format("{}", fmt::join(notes, ", "))});
    }
    auto lines = fmt::format("Watchdog\n{}Leader: {}\n", table(rows), leader);
    if (const auto address = text(watchdog, "address"); !address.empty()) {
        lines += fmt::format("Virtual IP: {} ({}on this node)\n", address,
                             field(watchdog, "has_address") == true ? "" : "not ");
    }
    return lines;
}

std::string load_balancing_text(const json::value& balancing)
{
    constexpr std::size_t reason_count_max = 3;
    if (field(balancing, "measured") != true)
        return "Load balancing is not measured, because query_stats_size is 0.\n";
    auto lines = fmt::format("Load balancing (since {})\n", text(balancing, "since"));
    if (field(balancing, "standby_share").is_null()) return lines + "No statements yet.\n";
    lines +=
        fmt::format("Standbys: {:.1f}% of {:.3f} s of server time\n",
                    100 * number(balancing, "standby_share"), number(balancing, "server_seconds"));
    const auto& reads = items(balancing, "primary_reads");
    if (!reads.empty()) lines += "Reads on the primary:\n";
    for (std::size_t i = 0; i < std::min(reads.size(), reason_count_max); ++i) {
        lines +=
            fmt::format("{:5.1f}%  {} ({})\n        HINT:  {}\n", 100 * number(reads[i], "share"),
                        text(reads[i], "why"), text(reads[i], "reason"), text(reads[i], "remedy"));
    }
    return lines;
}

std::string suggestions_text(const json::array& suggestions)
{
    std::string lines;
    for (const auto& each : suggestions)
        lines +=
            fmt::format("SUGGESTION:  {}\n{}", text(each, "message"), detail_and_hint(each, "  "));
    return lines;
}

std::string notices_text(const json::array& notices)
{
    if (notices.empty()) return {};
    std::string lines = "Notices\n";
    for (const auto& each : notices) {
        lines += fmt::format("NOTICE:  {} [{}]\n{}", text(each, "message"), text(each, "code"),
                             detail_and_hint(each, "  "));
    }
    return lines + "\n";
}

std::string problems_text(const json::array& problems)
{
    if (problems.empty()) return "No problems.\n";
    std::string lines = "Problems\n";
    for (const auto& each : problems) {
        const auto since = text(each, "since");
        lines +=
            fmt::format("{}:  {}{}\n{}", field(each, "severity") == "error" ? "ERROR" : "WARNING",
                        text(each, "message"), since.empty() ? "" : " (since " + since + ")",
                        detail_and_hint(each, "  "));
    }
    return lines;
}

std::string sessions_text(const json::value& result)
{
    const auto heading_of = [](const json::value& session) -> std::string_view {
        if (field(session, "terminated") == true) return "Terminated sessions";
        return field(session, "blocking") == true ? "Blocking sessions" : "Sessions to wait for";
    };
    std::map<std::string_view, std::vector<row>> groups;
    for (const auto& each : items(result, "sessions")) {
        auto& rows = groups[heading_of(each)];
        if (rows.empty())
            rows.push_back(
                {"Watchdog node", "PID", "User", "Database", "Address", "Application", "Reason"});
        rows.emplace_back();
        for (const auto* const key :
             {"watchdog_node", "pid", "user", "database", "address", "application", "reason"})
            rows.back().push_back(text(each, key));
    }
    std::string lines;
    for (const auto& [heading, rows] : groups)
        lines += fmt::format("{}\n{}\n", heading, table(rows));
    for (const auto& each : items(result, "silent_watchdog_nodes"))
        lines +=
            fmt::format("Watchdog node {} did not list its sessions.\n", json::serialize(each));
    return lines;
}

std::string old_primary_text(const json::value& result, const json::value& server)
{
    const auto subject = fmt::format("The old primary, {},", label_of(server));
    const auto rejoined_by = text(result, "rejoined_by");
    if (field(result, "done") != true) {
        return rejoined_by.empty() ? subject + " would be down until you run \"pgtorii rejoin\".\n"
                                   : fmt::format("{} would be left to {}.\n", subject, rejoined_by);
    }
    if (is_serving(server)) return subject + " is now a standby.\n";
    if (rejoined_by == "Patroni")
        return subject + " is down until Patroni has made it a streaming standby.\n"
                         "If it stays down in \"pgtorii status\", see \"patronictl list\".\n";
    const auto remedy =
        rejoined_by.ends_with(".service")
            ? fmt::format("see the logs of that service and of PostgreSQL's unit on {}",
                          text(server, "host"))
            : fmt::format("stop PostgreSQL on {}, run \"pgtorii rejoin -D DATADIR -h PGTORII_HOST "
                          "-U PCP_USER\" there, and start it again",
                          text(server, "host"));
    if (rejoined_by.empty())
        return fmt::format(
            "{} is out of service and does not replicate.\nTo make it a standby, {}.\n", subject,
            remedy);
    return fmt::format("{} is down until {} has made it a streaming standby.\n"
                       "If it stays down in \"pgtorii status\", {}.\n",
                       subject, rejoined_by, remedy);
}

}  // namespace

const json::value& field(const json::value& object, std::string_view key)
{
    static const json::value null;
    const auto* const found = object.is_object() ? object.get_object().if_contains(key) : nullptr;
    return found ? *found : null;
}

const json::array& items(const json::value& object, std::string_view key)
{
    static const json::array none;
    const auto* const found = field(object, key).if_array();
    return found ? *found : none;
}

std::string text(const json::value& object, std::string_view key)
{
    const auto& value = field(object, key);
    if (value.is_null()) return {};
    auto plain = value.is_string() ? std::string{value.get_string()} : json::serialize(value);
    std::ranges::replace(plain, '\n', ' ');
    return config::printable(plain);
}

const json::value& server_with_id(const json::value& servers, const json::value& id)
{
    static const json::value null;
    for (const auto& each : items(servers, "servers")) {
        if (field(each, "id") == id) return each;
    }
    return null;
}

const json::value& find_server(const json::value& servers, const std::string& name)
{
    const auto& all = items(servers, "servers");
    for (const auto* const key : {"name", "id"}) {
        for (const auto& each : all) {
            if (!name.empty() && text(each, key) == name) return each;
        }
    }
    const auto has_address = [&name](const json::value& each) {
        return address_of(each) == name || text(each, "host") == name;
    };
    const auto count = std::ranges::count_if(all, has_address);
    if (count == 1) return *std::ranges::find_if(all, has_address);
    row choices;
    for (const auto& each : all) {
        if (count == 0 || has_address(each)) choices.push_back(label_of(each));
    }
    throw bad_usage{fmt::format("server {} {}; choose from {}", config::in_quotes(name),
                                count == 0 ? "does not exist" : "is ambiguous",
                                fmt::join(choices, ", "))};
}

std::string label_of(const json::value& server)
{
    return fmt::format("node {} ({})", text(server, "id"), text(server, "name"));
}

bool is_serving(const json::value& server)
{
    return field(server, "status") == "up" || field(server, "status") == "waiting";
}

std::string status_text(const json::value& status)
{
    std::string lines;
    if (!items(status, "servers").empty()) lines += servers_text(status) + "\n";
    if (const auto& watchdog = field(status, "watchdog"); field(watchdog, "is_on") == true)
        lines += watchdog_text(watchdog) + "\n";
    if (const auto& balancing = field(status, "load_balancing");
        !balancing.is_null() && items(status, "servers").size() > 1)
        lines += load_balancing_text(balancing) +
                 suggestions_text(items(balancing, "suggestions")) + "\n";
    lines += notices_text(items(status, "notices"));
    if (field(status, "ready") == false && items(status, "problems").empty())
        return lines + "Not ready: this node is starting, draining or stopping, or waits for a "
                       "leader or a primary.\n";
    return lines + problems_text(items(status, "problems"));
}

std::string history_text(const json::value& events, const json::value& servers)
{
    if (items(events, "events").empty()) return "No events.\n";
    std::vector<row> rows{
        {"#", "Started", "Event", "Server", "New primary", "Duration", "Lost WAL", "Outcome"}};
    std::string notes;
    for (const auto& each : items(events, "events")) {
        double seconds = 0;
        for (const auto& step : items(each, "steps")) seconds += number(step, "seconds");
        const auto lost = number(each, "lost_bytes");
        const auto note = text(each, "cause") + "\n" + detail_and_hint(each, "     ");
        if (note != "\n") notes += fmt::format("{:<4} {}", fmt::format("#{}", rows.size()), note);
        rows.push_back({std::to_string(rows.size()), text(each, "started"), text(each, "kind"),
                        server_name_at(each, "server", servers),
                        server_name_at(each, "new_primary", servers),
                        seconds > 0 ? fmt::format("{:.2f} s", seconds) : "",
                        lost > 0 ? size_text(lost) : "", text(each, "outcome")});
    }
    return table(rows) + (notes.empty() ? "" : "\n") + notes;
}

std::string switchover_text(const json::value& result, const json::value& servers)
{
    if (!field(result, "error").is_null()) return sessions_text(result);
    return fmt::format(
        "{}{} {}.\n{}", sessions_text(result),
        field(result, "done") == true ? "The primary is now" : "Dry run: the primary would be",
        label_of(server_with_id(servers, field(result, "candidate"))),
        old_primary_text(result, server_with_id(servers, field(result, "old_primary"))));
}

std::string error_text(const json::value& response)
{
    auto shown = response;
    // Keep only the first line of the detail; the others repeat the table of sessions.
    if (!items(response, "sessions").empty() && field(response, "detail").is_string()) {
        auto& detail = shown.as_object()["detail"].get_string();
        detail.resize(std::min(detail.size(), detail.find('\n')));
    }
    return fmt::format("ERROR:  {}\n{}", text(shown, "error"), detail_and_hint(shown, ""));
}

}  // namespace pgtorii::admin::control
