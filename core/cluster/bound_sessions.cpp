#include "core/cluster/bound_sessions.hpp"

#include "config/text/text.hpp"
#include "core/session/client_session.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <map>

namespace pgtorii::core {

namespace {

/// Truncates a text that a client has chosen, so that a page of sessions fits in one watchdog
/// message.
std::string truncated_field(std::string_view text)
{
    constexpr std::size_t bytes_max = 96;
    return config::printable(text.substr(0, bytes_max));
}

bound_session classify_bound_session(const session_facts& session, const bound_query& query,
                                     std::chrono::seconds idle_limit)
{
    using namespace std::chrono_literals;
    using enum session_activity;
    const bool awaits_check = session.bound_by == bound_by_check;
    const bool has_state = session.bound_by != bound_by_transaction &&
                           session.bound_by != bound_by_statement && !awaits_check;
    // A growing age keeps the session under observation until its check has a result.
    const auto age = std::max(session.transaction_time, session.activity == idle && !awaits_check
                                                            ? clock::duration{}
                                                            : session.state_time);
    const bool is_old = age >= query.limit;
    const bool will_be_evicted =
        (session.activity == idle || session.activity == idle_in_transaction) && idle_limit != 0s &&
        idle_limit < session.idle_duration + query.limit;
    const auto reason = has_state || age < 1s
                            ? session.bound_by
                            : fmt::format("{} that began {} s ago", session.bound_by, age / 1s);
    return {.pid = session.pid,
            .user = truncated_field(session.login_user),
            .database = truncated_field(session.login_database),
            .address = truncated_field(session.client_host),
            .application = truncated_field(session.application_name),
            .reason = truncated_field(reason),
            .is_blocking = (has_state || is_old) && !will_be_evicted,
            // A session with state may finish its present transaction first.
            .is_terminated =
                query.terminates && (is_old || (has_state && session.activity == idle)),
            .age = will_be_evicted ? 0ms : std::chrono::floor<std::chrono::milliseconds>(age)};
}

}  // namespace

std::vector<bound_session> select_bound_sessions(std::span<const session_facts> sessions,
                                                 const bound_query& query,
                                                 std::chrono::seconds idle_limit)
{
    std::vector<bound_session> found;
    for (const auto& each : sessions) {
        if (query.node >= 0 && each.bound_node == query.node && each.pid > query.after_pid)
            found.push_back(classify_bound_session(each, query, idle_limit));
    }
    std::ranges::sort(found, {}, &bound_session::pid);
    return found;
}

void keep_still_bound(std::vector<bound_session>& suspects, std::span<const bound_session> later)
{
    std::map<std::pair<int, std::uint32_t>, const bound_session*> present;
    for (const auto& each : later) present[{each.watchdog_node, each.pid}] = &each;
    std::vector<bound_session> remaining;
    for (const auto& each : suspects) {
        const auto now = present.find({each.watchdog_node, each.pid});
        if (now == present.end()) continue;
        const auto& latest = *now->second;
        if (each.is_blocking && !latest.is_blocking)
            remaining.push_back(each);
        else if (latest.is_blocking || latest.age > each.age)
            remaining.push_back(latest);
    }
    suspects = std::move(remaining);
}

std::string describe_bound_sessions(std::span<const bound_session> sessions, int node,
                                    std::size_t count_max, std::string_view separator)
{
    std::string text;
    for (const auto& each : sessions.first(std::min(sessions.size(), count_max))) {
        text += fmt::format(
            "{}session {} of user \"{}\" from {} is still using node {}: {} (database \"{}\", "
            "application \"{}\"{})",
            text.empty() ? "" : separator, each.pid, each.user, each.address, node, each.reason,
            each.database, each.application,
            each.watchdog_node < 0 ? "" : fmt::format(", watchdog node {}", each.watchdog_node));
    }
    if (sessions.size() > count_max)
        text += fmt::format("{}and {} more", separator, sessions.size() - count_max);
    return text;
}

std::string encode_bound_query(const bound_query& query)
{
    return boost::json::serialize(boost::json::object{{"bound_to", query.node},
                                                      {"limit", query.limit.count()},
                                                      {"terminate", query.terminates},
                                                      {"after", query.after_pid}});
}

std::optional<bound_query> decode_bound_query(std::string_view text)
try {
    const auto query = boost::json::parse(text);
    return bound_query{.node = query.at("bound_to").to_number<int>(),
                       .limit =
                           std::chrono::milliseconds{query.at("limit").to_number<std::uint32_t>()},
                       .terminates = query.at("terminate").as_bool(),
                       .after_pid = query.at("after").to_number<std::uint32_t>()};
} catch (const std::exception&) {
    return std::nullopt;
}

std::string encode_bound_page(std::span<const bound_session> sessions)
{
    boost::json::array rows;
    for (const auto& each : sessions) {
        rows.push_back(boost::json::array{each.watchdog_node, each.pid, each.user, each.database,
                                          each.address, each.application, each.reason,
                                          each.is_blocking, each.is_terminated, each.age.count()});
    }
    return boost::json::serialize(rows);
}

std::optional<std::vector<bound_session>> decode_bound_page(std::string_view text)
try {
    const auto rows = boost::json::parse(text);
    std::vector<bound_session> sessions;
    for (const auto& row : rows.as_array()) {
        const auto field = [&](std::size_t at) {
            return config::printable(row.at(at).as_string());
        };
        sessions.push_back({.watchdog_node = row.at(0).to_number<int>(),
                            .pid = row.at(1).to_number<std::uint32_t>(),
                            .user = field(2),
                            .database = field(3),
                            .address = field(4),
                            .application = field(5),
                            .reason = field(6),
                            .is_blocking = row.at(7).as_bool(),
                            .is_terminated = row.at(8).as_bool(),
                            .age = std::chrono::milliseconds{row.at(9).to_number<std::int64_t>()}});
    }
    return sessions;
} catch (const std::exception&) {
    return std::nullopt;
}

}  // namespace pgtorii::core
