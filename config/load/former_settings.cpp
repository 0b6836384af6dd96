#include "config/load/former_settings.hpp"

#include "config/load/written_value.hpp"
#include "config/parameters/names.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>

namespace pgtorii::config {
namespace {

enum class change_kind : std::uint8_t {
    renamed,
    numbered,  // the current name ends with a node number
    mode,      // replaced by backend_clustering_mode
    removed,
    removed_unless_off,  // "on" is not supported
};

struct former_name {
    std::string_view name;
    change_kind what;
    std::string_view current =
        {};                   // the current name or, for a removed parameter, an optional hint
    bool is_indexed = false;  // the old name had a number, with 0 for the first remote node
};

constexpr former_name former_names[] = {
    {"white_function_list", change_kind::renamed, "read_only_function_list"},
    {"black_function_list", change_kind::renamed, "write_function_list"},
    {"white_memqcache_table_list", change_kind::renamed, "cache_safe_memqcache_table_list"},
    {"black_memqcache_table_list", change_kind::renamed, "cache_unsafe_memqcache_table_list"},
    {"black_query_pattern_list", change_kind::renamed, "primary_routing_query_pattern_list"},
    {"follow_master_command", change_kind::renamed, "follow_primary_command"},
    {"ifconfig_path", change_kind::renamed, "if_cmd_path"},
    // The sample files of Pgpool-II 3.7 to 4.2 had this name, which no version has read.
    {"enable_multiple_failover_requests_from_node", change_kind::renamed,
     "allow_multiple_failover_requests_from_node"},
    {"wd_hostname", change_kind::numbered, "hostname"},
    {"wd_port", change_kind::numbered, "wd_port"},
    {"wd_heartbeat_port", change_kind::numbered, "heartbeat_port"},
    {"other_pgpool_hostname", change_kind::numbered, "hostname", true},
    {"other_pgpool_port", change_kind::numbered, "pgpool_port", true},
    {"other_wd_port", change_kind::numbered, "wd_port", true},
    {"heartbeat_destination_port", change_kind::numbered, "heartbeat_port", true},
    {"heartbeat_destination", change_kind::numbered, "heartbeat_hostname", true},
    {"master_slave_mode", change_kind::mode},
    {"master_slave_sub_mode", change_kind::mode},
    {"parallel_mode", change_kind::removed_unless_off,
     "Parallel mode distributed the rows of a table across servers. Merge them into one PostgreSQL "
     "server first."},
    {"enable_query_cache", change_kind::removed,
     "Delete the line. The query cache is now enabled by memory_cache_enabled."},
    {"print_timestamp", change_kind::removed, "Delete the line and use log_line_prefix instead."},
    {"print_user", change_kind::removed, "Delete the line and use log_line_prefix instead."},
    {"debug_level", change_kind::removed,
     "Delete the line. For debug messages, write log_min_messages = debug1."},
    {"allow_inet_domain_socket", change_kind::removed,
     "Delete the line and use listen_addresses instead."},
    {"backend_socket_dir", change_kind::removed},
    {"pcp_timeout", change_kind::removed},
    {"pgpool2_hostname", change_kind::removed},
    {"system_db_hostname", change_kind::removed},
    {"system_db_port", change_kind::removed},
    {"system_db_dbname", change_kind::removed},
    {"system_db_schema", change_kind::removed},
    {"system_db_user", change_kind::removed},
    {"system_db_password", change_kind::removed},
};

constexpr std::string_view mode_name = "backend_clustering_mode";

const former_name* find_former(std::string_view name)
{
    const auto stem = without_digits(name);
    const auto* const found = std::ranges::find_if(former_names, [&](const former_name& each) {
        return each.is_indexed ? stem == each.name && stem.size() < name.size() : name == each.name;
    });
    return found == std::end(former_names) ? nullptr : found;
}

std::optional<bool> parse_boolean(std::string_view text)
{
    parameter boolean_row;
    boolean_row.kind = kind::boolean;
    const auto parsed = parse_value(boolean_row, {}, text);
    if (!parsed) return std::nullopt;
    return std::get<bool>(*parsed);
}

/// Whether black_function_list has only sequence functions, as in the sample files up to Pgpool-II
/// 4.1. In write_function_list, that value would mark all other functions as read-only, whereas an
/// empty list consults the catalog.
bool is_old_default(std::string_view functions)
{
    constexpr std::array known{"currval", "lastval", "nextval", "setval"};
    return std::ranges::all_of(split_list(functions, ','), [&](std::string_view each) {
        constexpr std::string_view schema = "pg_catalog.";
        if (each.starts_with(schema)) each.remove_prefix(schema.size());
        return std::ranges::contains(known, each);
    });
}

bool lacks_index(std::string_view name)
{
    const auto* const row = find_named(name).row;
    return row != nullptr && row->slots == slots::backends && row->name == name;
}

/// Returns the current name of an old watchdog parameter. The old parameters numbered only the
/// remote nodes. The local node becomes node 0, and the other numbers increase by one.
std::string numbered_name(const former_name& former, std::string_view name)
{
    if (!former.is_indexed) return fmt::format("{}0", former.current);
    const auto number = name.substr(former.name.size());
    std::size_t index = 0;
    const auto read = std::from_chars(number.data(), number.data() + number.size(), index);
    constexpr std::size_t index_limit = 1'000'000;  // far above any valid index
    if (read.ec != std::errc{} || index >= index_limit) index = index_limit;
    return fmt::format("{}{}", former.current, index + 1);
}

}  // namespace

former_settings::former_settings(std::span<const file_entry> entries)
{
    for (const auto& each : entries) last_[each.name] = &each;
}

std::string_view former_settings::value_of(std::string_view name) const
{
    const auto found = last_.find(name);
    return found == last_.end() ? std::string_view{} : found->second->value;
}

bool former_settings::is_on(std::string_view name) const
{
    return parse_boolean(value_of(name)).value_or(false);
}

std::optional<successor> former_settings::successor_of(const file_entry& entry) const
{
    const auto* const former = find_former(entry.name);
    // Up to Pgpool-II 3.5, a name without an index meant node 0.
    if (former == nullptr && lacks_index(entry.name))
        return renamed(entry, fmt::format("{}0", entry.name), entry.value);
    if (former == nullptr) return for_old_keyword(entry);
    switch (former->what) {
    case change_kind::renamed:
        if (entry.name == "black_function_list" && is_old_default(entry.value))
            return successor{
                .message = "\"black_function_list\" has its old default, and is not needed",
                .settings = {},
                .hint =
                    "Delete the line. Functions that write are detected from the system catalog."};
        return renamed(entry, std::string(former->current), entry.value);
    case change_kind::numbered: {
        auto replacement = renamed(entry, numbered_name(*former, entry.name), entry.value);
        add_derived_watchdog_settings(entry, replacement);
        return replacement;
    }
    case change_kind::mode: return mode_of(entry);
    case change_kind::removed_unless_off:
        if (parse_boolean(entry.value).value_or(false))
            return successor{.level = severity::error,
                             .message = fmt::format("{} = on is not supported", entry.name),
                             .settings = {},
                             .hint = std::string(former->current)};
        return for_removed(entry, {});
    case change_kind::removed: break;
    }
    if (entry.name == "backend_socket_dir") return for_socket_directory(entry);
    return for_removed(entry, former->current);
}

successor former_settings::renamed(const file_entry& entry, const std::string& name,
                                   const std::string& value) const
{
    if (has(name))
        return {.message =
                    fmt::format("\"{}\" is ignored: it is an old name of \"{}\", which is also set",
                                entry.name, name),
                .settings = {},
                .hint = {}};
    successor replacement{.message = fmt::format("\"{}\" was renamed to \"{}\"", entry.name, name),
                          .settings = {{name, value}},
                          .hint = {}};
    const auto* const row = find_named(name).row;
    const bool is_text = row && (row->kind == kind::text || row->kind == kind::text_list);
    if (value.empty() && !is_text) replacement.settings.clear();  // as in "other_pgpool_port0 ="
    return replacement;
}

/// Replaces an obsolete keyword in the value of a current parameter.
std::optional<successor> former_settings::for_old_keyword(const file_entry& entry)
{
    const auto found = obsolete_keyword_in(entry.name, entry.value);
    if (!found) return std::nullopt;
    return successor{.message = fmt::format("{} was renamed to {}", found->old, found->current),
                     .settings = {{entry.name, found->value}},
                     .hint = {}};
}

/// Up to Pgpool-II 4.1, three parameters determined the clustering mode. With master_slave_mode and
/// replication_mode both off, it was the mode now called raw.
successor former_settings::mode_of(const file_entry& entry) const
{
    successor replacement{.message =
                              fmt::format("\"{}\" was replaced by \"{}\"", entry.name, mode_name),
                          .settings = {},
                          .hint = {}};
    const bool is_master_slave_mode = entry.name == "master_slave_mode";
    const bool has_master_slave_mode = !is_master_slave_mode && has("master_slave_mode");
    if (has(mode_name) || has_master_slave_mode || is_on("replication_mode")) return replacement;
    const auto is_enabled = is_master_slave_mode ? parse_boolean(entry.value) : std::optional{true};
    if (!is_enabled) {
        replacement.level = severity::error;
        replacement.message = fmt::format("invalid value for parameter \"{}\": {}", entry.name,
                                          in_quotes(entry.value));
        replacement.hint = "Write backend_clustering_mode = streaming_replication.";
        return replacement;
    }
    const auto sub_mode = lower_case(value_of("master_slave_sub_mode"));
    const bool is_logical = sub_mode == "logical" || sub_mode == "slony";
    const char* const mode = !*is_enabled ? "raw"
                             : is_logical ? "logical_replication"
                                          : "streaming_replication";
    replacement.settings = {{std::string(mode_name), mode}};
    if (*is_enabled && !has("load_balance_mode")) {
        replacement.message += ", and load_balance_mode was off by default";  // up to 4.2
        replacement.settings.emplace_back("load_balance_mode", "off");
    }
    return replacement;
}

/// Up to Pgpool-II 3.4, backend_socket_dir was the socket directory of all servers without a host
/// name.
successor former_settings::for_socket_directory(const file_entry& entry) const
{
    auto replacement = for_removed(entry, {});
    for (std::size_t i = 0; i <= backend_index_max; ++i) {
        const auto name = fmt::format("backend_hostname{}", i);
        if (has(fmt::format("backend_port{}", i)) && value_of(name).empty())
            replacement.settings.emplace_back(name, entry.value);
    }
    return replacement;
}

successor former_settings::for_removed(const file_entry& entry, std::string_view hint) const
{
    return {.message =
                fmt::format("\"{}\" was removed from Pgpool-II, and has no effect", entry.name),
            .settings = {},
            .hint = std::string(hint)};
}

/// Adds the watchdog settings that older versions derived from other parameters.
void former_settings::add_derived_watchdog_settings(const file_entry& entry,
                                                    successor& replacement) const
{
    if (replacement.settings.empty()) return;
    const auto add = [&](const char* name, std::string_view value) {
        if (has(name) || value.empty()) return;
        replacement.message += fmt::format(", and also sets \"{}\"", name);
        replacement.settings.emplace_back(name, value);
    };
    // A heartbeat port requires a host name, which the old sample files left empty.
    const bool has_host = has("heartbeat_hostname0") || !value_of("wd_hostname").empty();
    if (entry.name == "wd_heartbeat_port" && !has_host && !is_on("use_watchdog")) {
        replacement.settings.clear();
        replacement.message =
            fmt::format("\"{}\" now requires heartbeat_hostname0, which is not set", entry.name);
    }
    const auto port = has("port") ? value_of("port") : "9999";
    if (entry.name == "wd_port") add("pgpool_port0", port);
    if (entry.name == "wd_heartbeat_port") add("heartbeat_hostname0", value_of("wd_hostname"));
    if (entry.name != "wd_hostname" || entry.value.empty() || !is_on("use_watchdog")) return;
    // wd_port and wd_heartbeat_port used to have defaults.
    if (!has("wd_port")) {
        add("wd_port0", "9000");
        add("pgpool_port0", port);
    }
    if (!has("wd_heartbeat_port") && has("heartbeat_destination0")) {
        add("heartbeat_hostname0", entry.value);
        add("heartbeat_port0", "9694");
    }
}

std::optional<obsolete_keyword> obsolete_keyword_in(std::string_view name, std::string_view value)
{
    struct word {
        std::string_view name;
        std::string_view old;
        std::string_view current;
    };
    constexpr std::array words{
        word{"relcache_query_target", "master", "primary"},
        word{mode_name, "slony", "logical_replication"},
        word{mode_name, "logical", "logical_replication"},
        word{mode_name, "stream", "streaming_replication"},
        word{mode_name, "streaming", "streaming_replication"},
    };
    const auto lower = lower_case(value);
    for (const auto& each : words) {
        if (name == each.name && lower == each.old)
            return obsolete_keyword{each.old, each.current, std::string(each.current)};
    }
    constexpr std::string_view old_flag = "ALWAYS_MASTER";
    constexpr std::string_view flag = "ALWAYS_PRIMARY";
    const auto at = value.find(old_flag);
    if (!name.starts_with("backend_flag") || at == value.npos) return std::nullopt;
    return obsolete_keyword{old_flag, flag, std::string(value).replace(at, old_flag.size(), flag)};
}

bool is_former_name(std::string_view name)
{
    return find_former(name) != nullptr;
}

}  // namespace pgtorii::config
