#include "ha/orders/demotion_conninfo.hpp"

#include "ha/client/conninfo.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <utility>

namespace pgtorii::ha {

std::vector<std::string> conninfos_for_demotion(std::string_view own, std::string_view candidates,
                                                const node_config& candidate,
                                                const std::string& name)
{
    const std::string key = "application_name";
    auto theirs = read_conninfo(candidates).value_or(conninfo_options{});
    const auto taken_name = theirs[key];
    std::vector<std::string> found;
    for (const auto source : {own, candidates}) {
        auto options = read_conninfo(source).value_or(conninfo_options{});
        if (options.empty()) continue;
        options.erase("target_session_attrs");  // the candidate is still a standby
        // sync_replication_slots requires a database.
        if (theirs.contains("dbname")) options.try_emplace("dbname", theirs["dbname"]);
        if (!name.empty())
            options[key] = name;
        else if (options[key].empty() || options[key] == taken_name)
            options.erase(key);
        std::string text;
        for (const auto& [option, value] : options)
            text += fmt::format(" {}={}", option, conninfo_value(value));
        text = conninfo_to(text, candidate.hostname, candidate.port);
        if (std::ranges::count(found, text) == 0) found.push_back(std::move(text));
    }
    return found;
}

std::string service_file_of(std::string_view conninfo)
{
    constexpr std::size_t line_bytes_max = 250;  // libpq's buffer had 256 bytes
    std::string text = "[pgtorii]";
    for (const auto& [option, value] : read_conninfo(conninfo).value_or(conninfo_options{})) {
        const auto line = fmt::format("{}={}", option, value);
        if (option == "service" || line.size() > line_bytes_max || line.ends_with(' ') ||
            std::ranges::any_of(line, [](unsigned char each) { return each < ' '; }))
            return {};
        text += "\n" + line;
    }
    return text;
}

}  // namespace pgtorii::ha
