#include "config/pgbouncer/pgbouncer_databases.hpp"

#include "config/text/text.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

namespace pgtorii::config {

std::string_view pgbouncer_line::option(std::string_view name) const
{
    const auto found = options.find(name);
    return found == options.end() ? std::string_view{} : found->second;
}

std::string_view pgbouncer_line::server_dbname() const
{
    const auto given = option("dbname");
    return given.empty() ? std::string_view{entry->name} : given;
}

std::vector<std::string> pgbouncer_line::server_keys() const
{
    int port = 5432;
    const auto given = option("port");
    std::from_chars(given.data(), given.data() + given.size(), port);
    std::vector<std::string> keys;
    for (const auto host : split_list(option("host"), ','))
        keys.push_back(server_host{std::string{host}, port}.key());
    if (keys.empty()) keys.push_back(server_host{socket_directory, port}.key());
    return keys;
}

std::vector<pgbouncer_line> lines_of_section(const ini_file& file, std::string_view section)
{
    std::vector<pgbouncer_line> lines;
    std::map<std::string_view, std::size_t> indexes;
    for (const auto& entry : file.entries) {
        if (entry.section != section) continue;
        auto options = parse_connection_string(entry.value);
        if (!options) continue;
        const auto [index, is_new] = indexes.try_emplace(entry.name, lines.size());
        if (is_new) lines.emplace_back();
        auto& line = lines[index->second] = {&entry, {}};
        for (auto& each : *options) line.options[each.name] = std::move(each.value);
    }
    return lines;
}

const pgbouncer_line* find_database_line(std::span<const pgbouncer_line> databases,
                                         std::string_view name)
{
    auto found = std::ranges::find(databases, name, &pgbouncer_line::name);
    if (found == databases.end())
        found = std::ranges::find_if(databases, &pgbouncer_line::is_fallback);
    return found == databases.end() ? nullptr : &*found;
}

}  // namespace pgtorii::config
