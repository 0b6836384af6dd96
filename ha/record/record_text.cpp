#include "ha/record/record_text.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <stdexcept>
#include <tuple>
#include <type_traits>

namespace pgtorii::ha {
namespace {

namespace json = boost::json;
using std::pair;
using wall_time = std::chrono::system_clock::time_point;

constexpr std::size_t list_length_max = config::backend_index_max + 2;
/// Release 0.2.0 stored this for a listed standby that was down. It is read as `member`, because
/// the standby may have returned unnoticed.
constexpr sync_role legacy_left_role{2};

// The JSON keys of each struct. They are stored in the state file, so they must not change.

auto fields_of(const node_record&)
{
    using T = node_record;
    return std::tuple{pair{"state", &T::state},
                      pair{"history", &T::history},
                      pair{"sync", &T::sync},
                      pair{"name", &T::name},
                      pair{"follow", &T::needs_follow_command},
                      pair{"move", &T::needs_repointing},
                      pair{"abandoned", &T::was_abandoned},
                      pair{"identity", &T::identity},
                      pair{"signal", &T::has_standby_signal},
                      pair{"slot", &T::slot_name}};
}

auto fields_of(const external_standby&)
{
    using T = external_standby;
    return std::tuple{pair{"name", &T::name}, pair{"gone", &T::disconnect_lsn}};
}

auto fields_of(const synchronous_set&)
{
    using T = synchronous_set;
    return std::tuple{pair{"setting", &T::setting},      pair{"count", &T::count},
                      pair{"externals", &T::externals},  pair{"confirmed", &T::confirmed_lsn},
                      pair{"optional", &T::is_optional}, pair{"since", &T::since_lsn},
                      pair{"owned", &T::is_owned},       pair{"changing", &T::is_changing},
                      pair{"changes", &T::change_count}};
}

auto fields_of(const change_plan&)
{
    using T = change_plan;
    return std::tuple{pair{"step", &T::step},
                      pair{"switchover", &T::is_switchover},
                      pair{"candidate", &T::candidate},
                      pair{"start", &T::candidate_start},
                      pair{"commands", &T::commands_run},
                      pair{"loss", &T::loss},
                      pair{"event", &T::event},
                      pair{"restarts", &T::restarts},
                      pair{"end", &T::end_lsn},
                      pair{"prepared", &T::is_prepared},
                      pair{"standby_names", &T::standby_names},
                      pair{"awaits_primary", &T::awaits_old_primary}};
}

auto fields_of(const moved_standby&)
{
    using T = moved_standby;
    return std::tuple{pair{"node", &T::node}, pair{"candidate", &T::candidate},
                      pair{"host", &T::host}, pair{"port", &T::port}};
}

auto fields_of(const created_slot&)
{
    using T = created_slot;
    return std::tuple{pair{"node", &T::node}, pair{"standby", &T::standby}, pair{"name", &T::name}};
}

auto fields_of(const failover_record::phase&)
{
    using T = failover_record::phase;
    return std::tuple{pair{"name", &T::name}, pair{"ms", &T::length}};
}

auto fields_of(const failover_record&)
{
    using T = failover_record;
    return std::tuple{pair{"number", &T::number},
                      pair{"epoch", &T::epoch},
                      pair{"kind", &T::kind},
                      pair{"node", &T::node},
                      pair{"new_primary", &T::new_primary},
                      pair{"started", &T::started},
                      pair{"phases", &T::phases},
                      pair{"outcome", &T::outcome},
                      pair{"cause", &T::cause},
                      pair{"detail", &T::detail},
                      pair{"hint", &T::hint},
                      pair{"lost", &T::lost_bytes},
                      pair{"forced", &T::was_forced}};
}

auto fields_of(const cluster_record&)
{
    using T = cluster_record;
    return std::tuple{pair{"term", &T::term},
                      pair{"serial", &T::serial},
                      pair{"epoch", &T::epoch},
                      pair{"primary", &T::primary},
                      pair{"history", &T::has_history},
                      pair{"address", &T::address},
                      pair{"system", &T::system_identifier},
                      pair{"timeline", &T::timeline},
                      pair{"fork", &T::fork_lsn},
                      pair{"lsn", &T::lsn},
                      pair{"slots", &T::failover_slot_count},
                      pair{"previous", &T::previous_primary},
                      pair{"sync", &T::sync},
                      pair{"nodes", &T::nodes},
                      pair{"plan", &T::plan},
                      pair{"fenced", &T::is_fenced},
                      pair{"moved", &T::moved},
                      pair{"events", &T::events},
                      pair{"event_count", &T::event_count},
                      pair{"replicated", &T::replicated_lsn},
                      pair{"start", &T::start_time},
                      pair{"restored", &T::is_restored},
                      pair{"paused", &T::is_paused},
                      pair{"created_slots", &T::slots},
                      pair{"lossy", &T::loss_count}};
}

template <class T>
json::value to_json(const T& value)
{
    if constexpr (std::is_enum_v<T>) {
        return static_cast<int>(value);
    } else if constexpr (std::is_arithmetic_v<T>) {
        return value;
    } else if constexpr (std::is_same_v<T, std::string>) {
        return json::string(value);
    } else if constexpr (std::is_same_v<T, wall_time>) {
        return std::chrono::nanoseconds{value.time_since_epoch()}.count();
    } else if constexpr (std::is_same_v<T, std::chrono::milliseconds>) {
        return value.count();
    } else if constexpr (std::ranges::range<T>) {
        json::array list;
        for (const auto& each : value) list.push_back(to_json(each));
        return list;
    } else {
        json::object object;
        const auto add = [&](const char* name, auto member) {
            if (value.*member != T{}.*member) object[name] = to_json(value.*member);
        };
        std::apply([&](auto... field) { (add(field.first, field.second), ...); }, fields_of(value));
        return object;
    }
}

/// Throws if the JSON has another type or is out of range.
template <class T>
void from_json(const json::value& from, T& value)
{
    if constexpr (std::is_enum_v<T>) {
        value = static_cast<T>(from.to_number<std::uint8_t>());
    } else if constexpr (std::is_same_v<T, bool>) {
        value = from.as_bool();
    } else if constexpr (std::is_arithmetic_v<T>) {
        value = from.to_number<T>();
    } else if constexpr (std::is_same_v<T, std::string>) {
        value = std::string_view{from.as_string()};
    } else if constexpr (std::is_same_v<T, wall_time>) {
        value = wall_time{std::chrono::nanoseconds{from.to_number<std::int64_t>()}};
    } else if constexpr (std::is_same_v<T, std::chrono::milliseconds>) {
        value = T{from.to_number<std::int64_t>()};
    } else if constexpr (std::ranges::range<T>) {
        if (from.as_array().size() > list_length_max) throw std::length_error{"list"};
        for (const auto& each : from.as_array()) from_json(each, value.emplace_back());
    } else {
        const auto take = [&](const char* name, auto member) {
            if (const auto* found = from.as_object().if_contains(name))
                from_json(*found, value.*member);
        };
        std::apply([&](auto... field) { (take(field.first, field.second), ...); },
                   fields_of(value));
    }
}

bool is_in_range(const cluster_record& record)
{
    const auto is_id = [](int id) { return id >= -1 && id <= int{config::backend_index_max}; };
    const auto is_node = [](const node_record& node) {
        return node.state <= node_state::false_primary && node.history <= node_history::unwatched &&
               node.sync <= sync_role::member;
    };
    return record.nodes.size() < list_length_max && is_id(record.primary) &&
           is_id(record.plan.candidate) && record.sync.count >= 0 &&
           std::ranges::all_of(record.plan.commands_run, is_id) &&
           record.plan.step <= plan_step::promoting && std::ranges::all_of(record.nodes, is_node);
}

/// Shrinks an oversized record by dropping some data that no guarantee depends on. The essential
/// data of 128 nodes always fits.
void shorten(cluster_record& record)
{
    auto& events = record.events;
    if (!events.empty()) {
        const auto ended = std::ranges::find_if_not(events, &failover_record::is_open);
        events.erase(ended == events.end() ? events.begin() : ended);
        return;
    }
    if (!record.slots.empty()) return record.slots.pop_back();
    for (auto& node : record.nodes) {
        if (&node != &record.node(record.primary)) node.has_standby_signal = false;
        node.name.clear();
        node.slot_name.clear();
        node.identity.clear();
    }
    for (auto& external : record.sync.externals) external = {};
    record.sync.setting.clear();
    record.address.clear();
    record.start_time.resize(std::min<std::size_t>(record.start_time.size(), 32));
    record.plan.candidate_start.clear();
    record.plan.loss.clear();
    record.plan.standby_names.clear();
    if (!record.moved.empty()) record.moved.pop_back();
}

}  // namespace

std::string text_of(cluster_record record)
{
    for (;; shorten(record)) {
        auto text = json::serialize(to_json(record));
        if (text.size() <= record_bytes_max) return text;
    }
}

std::optional<cluster_record> read_cluster_record(std::string_view text)
{
    json::parse_options options;
    options.allow_invalid_utf8 = true;  // messages of servers come in any encoding
    cluster_record record;
    try {
        from_json(json::parse(text, {}, options), record);
    } catch (const std::exception&) {
        return std::nullopt;
    }
    for (auto& node : record.nodes) {
        if (node.sync == legacy_left_role) node.sync = sync_role::member;
    }
    if (!is_in_range(record)) return std::nullopt;
    return record;
}

}  // namespace pgtorii::ha
