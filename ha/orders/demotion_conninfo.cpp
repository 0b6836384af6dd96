#include "ha/orders/demotion_conninfo.hpp"

#include "core/base/sql_text.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/view/shell_word.hpp"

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

/// Password files, certificates and pg_hba.conf depend on the host, so the server's own psql tries
/// the connection. It reads the options from a pipe, where no other user sees a password. Its error
/// also goes to the server log.
std::string replication_test_of(const std::string& directory, std::string_view service_file,
                                std::string_view exit_test)
{
    const auto program =
        fmt::format("error=$(LC_ALL=C PGSERVICEFILE=/dev/stdin {} -Xw"
                    " -d 'service=pgtorii replication=true dbname=replication connect_timeout=4'"
                    " -c IDENTIFY_SYSTEM 2>&1 >/dev/null); status=$?; cat >/dev/null;"
                    " test -z \"$error\" || echo \"$error\" >&2; {}",
                    shell_word(directory + "/psql"), exit_test);
    return fmt::format("COPY (SELECT unnest(string_to_array({}, chr(10)))) TO PROGRAM {}"
                       " (FORMAT csv, QUOTE E'\\x01', DELIMITER E'\\x02')",
                       quote_literal(service_file), quote_literal(program));
}

}  // namespace pgtorii::ha
