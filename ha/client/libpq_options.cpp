#include "ha/client/libpq_options.hpp"

#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <optional>
#include <utility>

namespace pgtorii::ha {
namespace {

struct libpq_option {
    std::string_view name;
    const char* variable = nullptr;  // the default, if it is one that has an effect
    /// The values that can be honored besides the empty one, separated by commas.
    std::string_view supported = "*";
};

// The options of libpq 18.
constexpr libpq_option libpq_options[] = {
    {"host", "PGHOST"},
    {"hostaddr"},
    {"port", "PGPORT"},
    {"dbname", "PGDATABASE"},
    {"user", "PGUSER"},
    {"password", "PGPASSWORD"},
    {"passfile", "PGPASSFILE"},
    {"service"},
    {"options", "PGOPTIONS"},
    {"require_auth", "PGREQUIREAUTH"},
    {"sslmode", "PGSSLMODE"},
    {"sslrootcert", "PGSSLROOTCERT"},
    {"sslcert", "PGSSLCERT"},
    {"sslkey", "PGSSLKEY"},
    {"sslcrl", "PGSSLCRL"},
    {"requiressl", nullptr, "0,1"},
    {"ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"},
    {"ssl_max_protocol_version", nullptr, "TLSv1.3"},
    {"sslcertmode", "PGSSLCERTMODE", "allow,disable"},
    {"sslcrldir", "PGSSLCRLDIR", ""},
    {"sslpassword", nullptr, ""},
    {"channel_binding", "PGCHANNELBINDING", "prefer,disable"},
    {"gssencmode", "PGGSSENCMODE", "prefer,disable"},
    {"requirepeer", "PGREQUIREPEER", ""},
    {"replication", nullptr, "0,off,false,no"},
    {"min_protocol_version", nullptr, "3.0"},
    {"scram_client_key", nullptr, ""},
    {"scram_server_key", nullptr, ""},
    {"application_name"},
    {"client_encoding"},
    {"connect_timeout"},
    {"fallback_application_name"},
    {"gssdelegation"},
    {"gsslib"},
    {"keepalives"},
    {"keepalives_count"},
    {"keepalives_idle"},
    {"keepalives_interval"},
    {"krbsrvname"},
    {"load_balance_hosts"},
    {"max_protocol_version"},
    {"oauth_client_id"},
    {"oauth_client_secret"},
    {"oauth_issuer"},
    {"oauth_scope"},
    {"sslcompression"},
    {"sslkeylogfile"},
    {"sslnegotiation"},
    {"sslsni"},
    {"target_session_attrs"},
    {"tcp_user_timeout"},
};

/// Returns the options of a service, or nullopt if the file does not exist or lacks that section.
std::expected<std::optional<conninfo_options>, std::string>
read_service_file(const std::string& path, std::string_view service)
{
    std::ifstream file{path};
    std::optional<conninfo_options> options;
    std::string text;
    for (int number = 1; std::getline(file, text); ++number) {
        const auto line = config::trimmed(text);
        if (line.empty() || line.starts_with('#')) continue;
        if (line.starts_with('[')) {
            if (options) break;
            if (line.starts_with(fmt::format("[{}]", service))) options.emplace();
        } else if (options) {
            const auto equals = line.find('=');
            const auto name = line.substr(0, equals);
            if (equals == line.npos || name == "service" ||
                !std::ranges::contains(libpq_options, name, &libpq_option::name))
                return std::unexpected{fmt::format("syntax error in service file {}, line {}",
                                                   config::in_quotes(path), number)};
            options->try_emplace(std::string{name}, line.substr(equals + 1));
        }
    }
    return options;
}

std::expected<conninfo_options, std::string> options_of_service(std::string_view service,
                                                                const std::string& home,
                                                                const environment_reader& variable)
{
    const char* const own_file = variable("PGSERVICEFILE");
    const char* const directory = variable("PGSYSCONFDIR");
    // libpq has the system's directory compiled in. These are the ones of Debian and of Red Hat.
    const std::array paths{
        own_file ? std::string{own_file} : home + "/.pg_service.conf",
        fmt::format("{}/pg_service.conf", directory ? directory : "/etc/postgresql-common"),
        fmt::format("{}/pg_service.conf", directory ? directory : "/etc/sysconfig/pgsql")};
    for (const auto& path : paths) {
        auto found = read_service_file(path, service);
        if (!found) return std::unexpected{found.error()};
        if (*found) return std::move(**found);
    }
    return std::unexpected{
        fmt::format("definition of service {} not found", config::in_quotes(service))};
}

/// Returns the reason why the option is refused, or an empty string.
std::string check_libpq_option(std::string_view name, std::string_view value)
{
    const auto option = std::ranges::find(libpq_options, name, &libpq_option::name);
    const bool is_known = option != std::end(libpq_options);
    if (is_known && (value.empty() || option->supported == "*" ||
                     std::ranges::contains(config::split_list(option->supported, ','), value)))
        return {};
    auto reason = fmt::format("connection option {} is not supported", config::in_quotes(name));
    if (is_known && !option->supported.empty())
        reason += fmt::format(" with the value {}", config::in_quotes(value));
    return reason;
}

}  // namespace

std::expected<conninfo_options, std::string> resolve_conninfo(std::string_view conninfo,
                                                              const std::string& home,
                                                              const environment_reader& variable)
{
    auto options = read_conninfo(conninfo);
    if (!options)
        return std::unexpected{"invalid connection string: use the form \"host=db1 "
                               "user=postgres\", or postgresql://postgres@db1"};
    if (const char* const service = variable("PGSERVICE")) options->try_emplace("service", service);
    if (const auto service = options->extract("service"); service && !service.mapped().empty()) {
        auto more = options_of_service(service.mapped(), home, variable);
        if (!more) return more;
        options->merge(*more);
    }
    // pgpool.conf has only one address for each server, so hostaddr is treated as host.
    if (auto numeric = options->extract("hostaddr");
        numeric && !options->try_emplace("host", numeric.mapped()).second)
        return std::unexpected{"cannot specify both host and hostaddr"};
    if (const auto old = options->find("requiressl"); old != options->end() && old->second == "1")
        options->try_emplace("sslmode", "require");
    for (const auto& each : libpq_options) {
        if (const char* const value = each.variable ? variable(each.variable) : nullptr)
            options->try_emplace(std::string{each.name}, value);
    }
    for (const auto& [name, value] : *options) {
        if (auto reason = check_libpq_option(name, value); !reason.empty())
            return std::unexpected{std::move(reason)};
    }
    return std::move(*options);
}

std::expected<login_methods, std::string> allowed_login_methods(std::string_view require_auth)
{
    const auto items = config::split_list(require_auth, ',');
    const bool is_negated = items.empty() || items.front().starts_with('!');
    login_methods allowed{is_negated, is_negated, is_negated, is_negated};
    for (auto item : items) {
        if (item.starts_with('!') != is_negated)
            return std::unexpected{"require_auth cannot mix negated methods with others"};
        if (is_negated) item.remove_prefix(1);
        if (item == "none")
            allowed.none = !is_negated;
        else if (item == "password")
            allowed.password = !is_negated;
        else if (item == "md5")
            allowed.md5 = !is_negated;
        else if (item == "scram-sha-256")
            allowed.scram = !is_negated;
        else if (item != "gss" && item != "sspi" && item != "oauth")
            return std::unexpected{
                fmt::format("invalid require_auth value {}", config::in_quotes(item))};
    }
    return allowed;
}

}  // namespace pgtorii::ha
