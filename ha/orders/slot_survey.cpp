#include "ha/orders/slot_survey.hpp"

#include "config/text/text.hpp"
#include "ha/client/reply_frames.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::ha {
namespace {

/// Splits a line into `Count` fields. Those that are missing at the end are empty.
template <std::size_t Count>
std::array<std::string, Count> survey_fields(std::string_view line, char separator = '|')
{
    std::array<std::string, Count> fields;
    for (auto& each : fields) {
        each = line.substr(0, line.find(separator));
        line.remove_prefix(std::min(each.size() + 1, line.size()));
    }
    return fields;
}

}  // namespace

const slot_row* slot_survey::find(std::string_view name) const
{
    const auto found = std::ranges::find(slots, name, &slot_row::name);
    return found == slots.end() ? nullptr : &*found;
}

std::string slot_rows_query()
{
    return fmt::format(
        "SELECT string_agg(format('%s|%s|%s|%s|%s|%s|%s|%s|%s', slot_name, restart_lsn, slot_type,"
        " active, temporary, {}, COALESCE(xmin, catalog_xmin), to_jsonb(s) ->> 'failover',"
        " to_jsonb(s) ->> 'synced'), ',') FROM pg_replication_slots s",
        invalid_slot_condition);
}

std::vector<slot_row> slot_rows_from(std::string_view text)
{
    std::vector<slot_row> rows;
    for (const auto line : config::split_list(text, ',')) {
        const auto [name, restart, type, active, temporary, invalid, xmin, failover, synced] =
            survey_fields<9>(line);
        rows.push_back({.name = name,
                        .restart_lsn = lsn_from(restart).value_or(0),
                        .is_logical = type != "physical",
                        .is_active = active == "t",
                        .is_temporary = temporary == "t",
                        .is_invalid = invalid == "t",
                        .has_xmin = !xmin.empty(),
                        .is_failover = failover == "true",
                        .is_synced = synced == "true"});
    }
    return rows;
}

// pg_settings and pg_file_settings are costly, and read only where synchronized_standby_slots is in
// use.
std::string slot_survey_query()
{
    return fmt::format(
        "SELECT format('%s|%s|%s|%s|%s|%s|%s;%s|%s|%s|%s;%s', pg_is_in_recovery(), CASE WHEN "
        "pg_is_in_recovery()"
        " THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, redo_lsn,"
        " current_setting('primary_slot_name', true), current_setting('max_replication_slots'),"
        " pg_size_bytes(current_setting('max_wal_size')),"
        " current_setting('max_slot_wal_keep_size', true) <> '-1',"
        " awaited, note, CASE WHEN note <> '' THEN (SELECT setting FROM"
        " pg_file_settings WHERE lower(name) = {0} AND sourcefile !~ {1} ORDER BY seqno DESC"
        " LIMIT 1) END, CASE WHEN concat(awaited, note) <> '' THEN (SELECT sourcefile ~ {1} FROM"
        " pg_settings WHERE name = {0}) END, ({2})) FROM pg_control_checkpoint(),"
        " current_setting({0}, true) awaited, current_setting('pgtorii.standby_slots', true) note",
        "'synchronized_standby_slots'", "'/postgresql.auto.conf$'", slot_rows_query());
}

std::optional<slot_survey> slot_survey_from(std::string_view text)
{
    const auto parts = survey_fields<3>(text, ';');
    const auto [recovery, lsn, redo, own, count, wal_bytes, limits] = survey_fields<7>(parts[0]);
    const auto [value, note, file_value, from_auto] = survey_fields<4>(parts[1]);
    if (!lsn_from(lsn) || !lsn_from(redo)) return std::nullopt;
    return slot_survey{.in_recovery = recovery == "t",
                       .lsn = *lsn_from(lsn),
                       .redo_lsn = *lsn_from(redo),
                       .primary_slot_name = own,
                       .slot_count_max = number_from<int>(count, 10).value_or(0),
                       .max_wal_bytes = number_from<std::uint64_t>(wal_bytes, 10).value_or(0),
                       .limits_slots = limits == "t",
                       .standby_slots = {value, note, file_value, from_auto == "t"},
                       .slots = slot_rows_from(parts[2])};
}

std::vector<std::string> unsynchronized_slots(const std::vector<slot_row>& primary,
                                              const std::vector<slot_row>& standby)
{
    std::vector<std::string> names;
    for (const auto& each : primary) {
        const auto copy = std::ranges::find(standby, each.name, &slot_row::name);
        if (each.is_usable_failover_slot() &&
            (copy == standby.end() || !copy->is_synced || !copy->is_usable_failover_slot()))
            names.push_back(each.name);
    }
    return names;
}

}  // namespace pgtorii::ha
