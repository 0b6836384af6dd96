#include "admin/rejoin/file_formats.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/client/reply_frames.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>

namespace pgtorii::admin::rejoin {
namespace {

/// The first line of PG_VERSION during a rejoin, which keeps the server from starting. PostgreSQL
/// quotes this line in its error message, provided that it begins with a digit.
constexpr std::string_view journal_marker = "0-unfinished-run-pgtorii-rejoin-again\n";
constexpr std::array<std::string_view, 3> condition_names{"intact", "rewinding", "unusable"};
constexpr std::uint64_t record_header_bytes = 24;

template <class Value>
Value required(std::optional<Value> value, std::string_view label)
{
    if (!value) throw failure{fmt::format("pg_controldata reports no valid \"{}\"", label)};
    return *value;
}

std::optional<server_state> state_from(std::string_view text)
{
    if (text == "shut down") return server_state::shut_down;
    if (text == "shut down in recovery" || text == "in archive recovery")
        return server_state::in_recovery;
    if (text == "in production" || text == "shutting down" || text == "in crash recovery")
        return server_state::crashed;
    return std::nullopt;
}

std::map<std::string_view, std::string_view> control_fields(std::string_view text)
{
    std::map<std::string_view, std::string_view> values;
    for (const auto line : config::split_list(text, '\n')) {
        const auto colon = line.find(':');
        values[line.substr(0, colon)] = config::trimmed(line.substr(colon + 1));
    }
    return values;
}

}  // namespace

control_data parse_control_data(std::string_view text)
{
    if (lower_case(text).find("warning:") != std::string::npos)
        throw failure{"the control file is corrupt, or belongs to another version of PostgreSQL"};
    auto values = control_fields(text);
    const auto number = [&](std::string_view label) {
        return required(ha::number_from<std::uint64_t>(values[label], 10), label);
    };
    const auto lsn = [&](std::string_view label) {
        return required(ha::lsn_from(values[label]), label);
    };
    const control_data control{
        .system_identifier = number("Database system identifier"),
        .state = required(state_from(values["Database cluster state"]), "Database cluster state"),
        .timeline_id =
            static_cast<std::uint32_t>(std::max(number("Latest checkpoint's TimeLineID"),
                                                number("Min recovery ending loc's timeline"))),
        .position = std::max(lsn("Latest checkpoint location") + record_header_bytes,
                             lsn("Minimum recovery ending location")),
        .segment_bytes = number("Bytes per WAL segment"),
        .page_bytes = number("WAL block size"),
        .wal_logs_hint_bits =
            values["wal_log_hints setting"] == "on" || number("Data page checksum version") != 0,
        .is_backup = lsn("Backup start location") != 0};
    if (!std::has_single_bit(control.segment_bytes) || !std::has_single_bit(control.page_bytes))
        throw failure{"pg_controldata reports an invalid size of WAL segments or pages"};
    return control;
}

std::map<std::string, std::string> parse_control_limits(std::string_view text)
{
    auto values = control_fields(text);
    const auto setting = [&](const std::string& label) {
        const auto found = values.find(label + " setting");
        return found == values.end() ? "" : std::string{found->second};
    };
    return {{"max_connections", setting("max_connections")},
            {"max_locks_per_transaction", setting("max_locks_per_xact")},
            {"max_prepared_transactions", setting("max_prepared_xacts")},
            {"max_wal_senders", setting("max_wal_senders")},
            {"max_worker_processes", setting("max_worker_processes")}};
}

bool is_unused_cluster(std::string_view text)
{
    constexpr std::uint64_t first_normal_object_id = 16384;
    const auto next =
        ha::number_from<std::uint64_t>(control_fields(text)["Latest checkpoint's NextOID"], 10);
    return next && *next < first_normal_object_id;
}

std::string_view word_after(std::string_view text, std::string_view label)
{
    const auto at = text.rfind(label);
    if (at == text.npos) return {};
    text.remove_prefix(at + label.size());
    return text.substr(0, text.find_first_of(" ;\n"));
}

start_options parse_postmaster_opts(std::string_view text)
{
    // PostgreSQL puts each argument in double quotes, and escapes nothing.
    text = text.substr(0, text.find_last_not_of('\n') + 1);
    start_options options{std::string{text.substr(0, text.find(" \""))}, {}};
    text.remove_prefix(options.program.size());
    const auto next = [&text] {
        if (text.size() < 3) return std::string{text = {}};
        const auto end = std::min(text.find("\" \"", 2), text.size() - 1);
        std::string word{text.substr(2, end - 2)};
        text.remove_prefix(end + 1);
        return word;
    };
    while (!text.empty()) {
        const auto word = next();
        const auto option = word.substr(0, 2);
        if (option != "-D" && option != "-p" && option != "-c" && option != "--") continue;
        const auto value = word.size() > 2 ? word.substr(2) : next();
        if (value.empty() || (option != "-D" && value.contains("password"))) continue;
        options.arguments.insert(options.arguments.end(), {option == "--" ? "-c" : option, value});
    }
    return options;
}

std::string without_settings(std::string_view text,
                             const std::function<bool(const std::string&)>& is_removed)
{
    std::string result;
    for (const auto line : config::split_list(text, '\n')) {
        if (!is_removed(lower_case(line.substr(0, line.find_first_of(" \t=")))))
            result.append(line).push_back('\n');
    }
    return result;
}

std::string with_settings(std::string_view text, const std::map<std::string, std::string>& settings)
{
    auto result =
        without_settings(text, [&](const std::string& name) { return settings.contains(name); });
    for (const auto& [name, value] : settings) {
        result += name + " = '";
        for (const char each : value) {
            if (each == '\'' || each == '\\') result += each;
            result += each == '\n' ? std::string{"\\n"} : std::string{each};
        }
        result += "'\n";
    }
    return result;
}

std::string expand_archive_command(std::string_view text, std::string_view path)
{
    const std::map<std::string_view, std::string_view> values{
        {"%p", path}, {"%f", path.substr(path.rfind('/') + 1)}, {"%%", "%"}};
    std::string line;
    while (!text.empty()) {
        const auto value = values.find(text.substr(0, 2));
        line += value == values.end() ? text.substr(0, 1) : value->second;
        text.remove_prefix(value == values.end() ? 1 : 2);
    }
    return line;
}

std::string format_journal(const journal& entry)
{
    return fmt::format("{}condition={}\nmajor={}\nsaved={}\nsource={}\nboot_id={}\n",
                       journal_marker,
                       condition_names.at(static_cast<std::size_t>(entry.condition)), entry.major,
                       ha::conninfo_value(entry.saved), ha::conninfo_value(entry.source),
                       ha::conninfo_value(entry.boot_id));
}

std::optional<journal> parse_journal(std::string_view text)
{
    if (!text.starts_with(journal_marker)) return std::nullopt;
    auto values =
        ha::read_conninfo(text.substr(journal_marker.size())).value_or(ha::conninfo_options{});
    const auto* const condition = std::ranges::find(condition_names, values["condition"]);
    const auto major = ha::number_from<int>(values["major"], 10);
    if (condition == condition_names.end() || !major || !values["saved"].starts_with('/'))
        throw failure{"PG_VERSION contains a damaged record of an unfinished run"};
    return journal{static_cast<data_condition>(condition - condition_names.begin()), *major,
                   values["saved"], values["source"], values["boot_id"]};
}

}  // namespace pgtorii::admin::rejoin
