#include "config/pgbouncer/pgbouncer_settings.hpp"

#include "config/load/restart_rule.hpp"
#include "config/parameters/parameter.hpp"
#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::config {
namespace {

/// The settings without a parameter that only a restart can change.
constexpr std::array<std::string_view, 9> fixed_pgbouncer_settings{
    "conffile", "disable_pqexec", "job_name",     "listen_backlog",
    "pkt_buf",  "resolv_conf",    "service_name", "track_extra_parameters",
    "user"};

std::string pgbouncer_text_of(const settings& values, const pgbouncer_row& row)
{
    const auto& own = *find_plain(row.parameter);
    const auto held = own.get(values, 0);
    switch (row.how) {
    case conversion_kind::flag: return std::get<bool>(held) ? "1" : "0";
    case conversion_kind::number:
    case conversion_kind::seconds: return std::to_string(std::get<std::int64_t>(held));
    case conversion_kind::milliseconds:
        return fmt::format("{}", static_cast<double>(std::get<std::int64_t>(held)) / 1000);
    default: return to_text(own, held);
    }
}

}  // namespace

std::vector<pgbouncer_setting> pgbouncer_settings(const settings& values)
{
    std::vector<pgbouncer_setting> found;
    for (const auto& row : pgbouncer_rows()) {
        if (row.parameter.empty()) continue;
        const std::string name{row.name};
        found.push_back({name, pgbouncer_text_of(values, row), std::string{row.default_text},
                         !check_changeable(values, name)});
    }
    std::ranges::sort(found, {}, &pgbouncer_setting::name);
    return found;
}

std::optional<problem> check_changeable(const settings& values, const std::string& name)
{
    const auto* const row = find_pgbouncer_row(pgbouncer_section::pgbouncer, name);
    if (row == nullptr)
        return problem{fmt::format("unrecognized configuration parameter {}", in_quotes(name)),
                       "SET takes the settings of PgBouncer's section [pgbouncer]."};
    const auto* const own = find_plain(row->parameter);
    if (own != nullptr ? needs_restart(values, *own)
                       : std::ranges::contains(fixed_pgbouncer_settings, name))
        return problem{
            fmt::format("parameter \"{}\" cannot be changed without restarting the server", name),
            {}};
    if (!values.is_from_pgbouncer_ini && (own == nullptr || row->how == conversion_kind::custom))
        return problem{fmt::format("parameter \"{}\" cannot be set with a pgpool.conf", name),
                       "Edit the file, and reload it."};
    return std::nullopt;
}

std::optional<problem> assign_pgbouncer_setting(settings& values, const std::string& name,
                                                const std::string& text)
{
    const auto& row = *find_pgbouncer_row(pgbouncer_section::pgbouncer, name);
    const auto converted = converted_value(row, text);
    if (!converted) return converted.error();
    return assign(values, *find_plain(row.parameter), 0, name, *converted);
}

}  // namespace pgtorii::config
