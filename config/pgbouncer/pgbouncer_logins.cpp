#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <set>
#include <utility>

namespace pgtorii::config {
namespace {

constexpr std::size_t file_bytes_max = 4 << 20;

class login_converter {
public:
    login_converter(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> databases,
                    const file_source& source)
        : conversion_(conversion),
          databases_(databases),
          source_(source),
          auth_type_(lower_case(conversion.value("auth_type")))
    {
    }

    pgbouncer_logins run()
    {
        read_users();
        add_server_passwords();
        conversion_.put("auth_type", "enable_pool_hba", "on");
        return {hba(), std::move(users_.entries)};
    }

private:
    /// Reads the file that a setting names. Returns false if the setting is empty or, with a
    /// diagnostic of this level, if the file is unreadable.
    bool read(std::string_view setting, severity level, std::string& path, std::string& bytes)
    {
        const auto* const entry = conversion_.find(setting);
        if (entry == nullptr || entry->value.empty()) return false;
        path = path_beside(conversion_.path(), entry->value);
        const int failure = source_.read(path, file_bytes_max, bytes);
        if (failure != 0) {
            conversion_.take(
                {{level, entry->file, entry->line,
                  fmt::format("could not read {} {}: {}", setting, in_quotes(path),
                              std::strerror(failure)),
                  failure == EACCES ? "Run pgtorii as a user that can read the file." : ""}});
            return false;
        }
        if (bytes.size() > file_bytes_max) {
            conversion_.fail(*entry, fmt::format("{} {} is larger than {} MB", setting,
                                                 in_quotes(path), file_bytes_max >> 20));
            return false;
        }
        return true;
    }

    void read_users()
    {
        std::string path;
        std::string bytes;
        if (!read("auth_file", severity::warning, path, bytes)) return;
        users_ = read_userlist(path, bytes);
        wipe(bytes);
        conversion_.take(std::move(users_.diagnostics));
        const auto& place = conversion_.place_of("auth_file");
        const auto is_reserved = [](const password_change& each) {
            return each.user.starts_with(server_user_prefix);
        };
        if (std::erase_if(users_.entries, is_reserved) > 0)
            conversion_.warn(place, fmt::format("the passwords of users whose names begin with {} "
                                                "are ignored",
                                                server_user_prefix));
        const bool has_lookup = std::ranges::any_of(
            databases_, [](const auto& each) { return !each.option("auth_user").empty(); });
        if (has_lookup || auth_type_ == "plain" || auth_type_ == "hba") block_empty_passwords();
        if (users_.names.empty() && !has_lookup && auth_type_ != "pam" && auth_type_ != "any" &&
            auth_type_ != "ldap")
            conversion_.warn(place, "auth_file has no users: no client can log in");
    }

    /// An empty password keeps both auth_query and the server from judging a user's password. So
    /// does a verifier that no password matches.
    void block_empty_passwords()
    {
        std::set<std::string> known;
        for (const auto& each : users_.entries) known.insert(each.user);
        const auto zeros = std::string(43, 'A') + '=';
        const auto verifier = fmt::format("SCRAM-SHA-256$4096:{0}${0}:{0}", zeros);
        for (const auto& name : users_.names) {
            if (!name.starts_with(server_user_prefix) && known.insert(name).second)
                users_.entries.push_back({name, pool_passwd_field_of(verifier)});
        }
    }

    /// Adds the passwords in [databases]. Each is used to log in to the servers of its own entry,
    /// and authenticates no client.
    void add_server_passwords()
    {
        for (const auto& each : databases_) {
            const auto password = each.option("password");
            if (each.option("user").empty() || password.empty()) continue;
            constexpr std::size_t name_bytes_max = 63;
            users_.entries.push_back(
                {fmt::format("{}{}/{}", server_user_prefix, each.name().substr(0, name_bytes_max),
                             each.option("user").substr(0, name_bytes_max)),
                 pool_passwd_field_of(password)});
        }
    }

    converted_hba hba()
    {
        std::string path;
        std::string rules;
        if (auth_type_ != "hba") return convert_hba(conversion_, databases_, users_.names, {}, {});
        if (conversion_.value("auth_hba_file").empty())
            conversion_.fail(conversion_.place_of("auth_type"),
                             "auth_type = hba needs an auth_hba_file");
        if (!read("auth_hba_file", severity::error, path, rules)) return {};
        if (!conversion_.value("auth_ident_file").empty() && !conversion_.is_direct())
            conversion_.warn(
                conversion_.place_of("auth_ident_file"), "auth_ident_file is not copied",
                "Copy the file to pool_ident.conf, in the directory of pool_hba.conf.");
        return convert_hba(conversion_, databases_, users_.names, path, rules);
    }

    pgbouncer_conversion& conversion_;
    std::span<const pgbouncer_line> databases_;
    const file_source& source_;
    std::string auth_type_;
    userlist users_;
};

}  // namespace

pgbouncer_logins convert_logins(pgbouncer_conversion& conversion,
                                std::span<const pgbouncer_line> databases,
                                const file_source& source)
{
    return login_converter{conversion, databases, source}.run();
}

}  // namespace pgtorii::config
