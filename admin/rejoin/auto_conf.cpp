#include "admin/rejoin/auto_conf.hpp"

#include "admin/parameters/restart_request.hpp"

#include <fmt/format.h>

#include <ostream>

namespace pgtorii::admin::rejoin {
namespace {

parameters::change_map read_undo_file(const fs::path& directory)
{
    return parameters::parse_undo_file(read_bytes(directory / parameters::undo_file_name));
}

std::string with_changes(std::string_view text, const parameters::change_map& changes)
{
    parameters::value_map values;
    for (const auto& [name, value] : changes) {
        if (value) values[name] = *value;
    }
    return with_settings(
        without_settings(text, [&](const std::string& name) { return changes.contains(name); }),
        values);
}

}  // namespace

ha::conninfo_options adopt_parameters(const local_server& server, const primary_facts& primary,
                                      bool is_dry_run, std::ostream& out)
{
    auto settings = server.settings();
    if (primary.recorded_parameters.empty()) return settings;
    parameters::value_map on_primary;
    for (const auto& [name, value] : primary.limits) on_primary[name] = std::to_string(value);
    const auto file = server.directory() / "postgresql.auto.conf";
    const auto text = read_bytes(file);
    const auto on_trial = read_undo_file(server.directory());
    parameters::change_map changes;
    for (const auto& [name, value] : parameters::values_for_standby(
             primary.recorded_parameters, on_primary, server.replayed_limits())) {
        const auto line = with_settings({}, {{name, value}});
        const auto own_lines =
            without_settings(text, [&](const std::string& each) { return each != name; });
        // ALTER SYSTEM omits an empty list, and may keep the case of the name.
        if (on_trial.contains(name) || own_lines.ends_with(line.substr(name.size())) ||
            (own_lines.empty() && parameters::changes_between({}, {{name, value}}).empty()))
            continue;
        out << fmt::format("New setting: {}", line);
        changes[name] = value;
        if (settings.contains(name)) settings[name] = value;
    }
    if (!is_dry_run && !changes.empty()) replace_file(file, with_changes(text, changes));
    return settings;
}

bool undo_trial(const fs::path& directory)
{
    const auto undo = read_undo_file(directory);
    const auto file = directory / "postgresql.auto.conf";
    if (!undo.empty()) replace_file(file, with_changes(read_bytes(file), undo));
    return !undo.empty();
}

}  // namespace pgtorii::admin::rejoin
