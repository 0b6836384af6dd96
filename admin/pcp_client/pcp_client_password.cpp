#include "admin/pcp_client/pcp_client_password.hpp"

#include "admin/cli/own_account.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>
#include <ostream>
#include <system_error>

namespace pgtorii::admin::pcp_client {

namespace {

constexpr std::size_t file_bytes_max = 1 << 20;

/// Removes the first field and its colon from `line`, and returns the unescaped field.
config::secret take_field(std::string_view& line)
{
    std::string field;
    field.reserve(line.size());  // reallocation would leave copies of the password in memory
    std::size_t at = 0;
    for (; at < line.size() && line[at] != ':'; ++at) {
        if (line[at] == '\\' && at + 1 < line.size()) ++at;
        field += line[at];
    }
    line.remove_prefix(std::min(at + 1, line.size()));
    config::secret taken{field};
    config::wipe(field);
    return taken;
}

/// Removes the first field from `line`, and returns true if it matches.
bool field_matches(std::string_view& line, std::string_view wanted)
{
    const bool is_any = line.starts_with("*:");
    return take_field(line).view() == wanted || is_any;
}

}  // namespace

std::optional<config::secret> find_password(std::string_view file, std::string_view host, int port,
                                            std::string_view user, std::string_view database)
{
    const auto port_text = std::to_string(port);
    while (!file.empty()) {
        auto line = file.substr(0, file.find('\n'));
        file.remove_prefix(std::min(line.size() + 1, file.size()));
        if (line.ends_with('\r')) line.remove_suffix(1);  // Windows line ending
        if (field_matches(line, host) && field_matches(line, port_text) &&
            (database.empty() || field_matches(line, database)) && field_matches(line, user))
            return take_field(line);
    }
    return std::nullopt;
}

bool is_password_file_named()
{
    const char* const named = std::getenv("PCPPASSFILE");
    return named != nullptr && *named != '\0';
}

std::string password_file_path()
{
    if (is_password_file_named()) return std::getenv("PCPPASSFILE");
    const auto home = own_account().home;
    return home.empty() ? "" : home + "/.pcppass";
}

std::optional<config::secret> read_password(const std::string& path, std::string_view host,
                                            int port, std::string_view user, std::ostream& terminal,
                                            std::string_view database)
{
    if (path.empty()) return std::nullopt;
    std::error_code ignored;
    const auto kind = std::filesystem::status(path, ignored).type();
    if (kind == std::filesystem::file_type::not_found) return std::nullopt;
    const auto ignore = [&](std::string_view why) {
        terminal << fmt::format("WARNING: password file {} {}\n", config::in_quotes(path), why);
        return std::nullopt;
    };
    if (kind != std::filesystem::file_type::regular) return ignore("is not a plain file");
    const auto file = config::read_secret_file(path, file_bytes_max);
    if (file.failure != 0) return ignore("could not be read");
    if (file.is_open_to_group || file.is_open_to_others)
        return ignore("has group or world access; permissions should be u=rw (0600) or less");
    return find_password(file.bytes.view(), host, port, user, database);
}

}  // namespace pgtorii::admin::pcp_client
