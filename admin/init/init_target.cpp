#include "admin/init/init_target.hpp"

#include "admin/cli/own_account.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "config/parameters/parameter.hpp"
#include "config/text/text.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>

namespace pgtorii::admin::init {

namespace {

struct known_option {
    std::string_view name;
    /// The environment variable; null if the option is accepted but ignored.
    const char* variable;
};

constexpr known_option known_options[] = {
    {"host", "PGHOST"},           {"port", "PGPORT"},
    {"user", "PGUSER"},           {"password", "PGPASSWORD"},
    {"passfile", "PGPASSFILE"},   {"dbname", "PGDATABASE"},
    {"sslmode", "PGSSLMODE"},     {"sslrootcert", "PGSSLROOTCERT"},
    {"sslcert", "PGSSLCERT"},     {"sslkey", "PGSSLKEY"},
    {"sslcrl", "PGSSLCRL"},       {"application_name", nullptr},
    {"connect_timeout", nullptr}, {"target_session_attrs", nullptr},
};

int port_from(std::string_view text, int default_port)
{
    if (text.empty()) return default_port;
    const auto port = ha::number_from<int>(text, 10);
    if (port && *port >= 1 && *port <= 65535) return *port;
    throw failure{fmt::format("invalid port number {}", config::in_quotes(text))};
}

/// Splits a list at commas. Keeps empty items, which mean the default.
std::vector<std::string_view> items_of(std::string_view list)
{
    std::vector<std::string_view> items;
    for (auto comma = list.find(','); comma != list.npos; comma = list.find(',')) {
        items.push_back(list.substr(0, comma));
        list.remove_prefix(comma + 1);
    }
    items.push_back(list);
    return items;
}

ha::conninfo_options options_in(std::string_view conninfo)
{
    auto options = ha::read_conninfo(conninfo);
    // The message omits the connection string, which may contain a password.
    if (!options)
        throw failure{"invalid connection string: use the form \"host=db1 user=postgres\", or "
                      "postgresql://postgres@db1"};
    // pgpool.conf has only one address per server, so hostaddr is treated as host.
    if (auto numeric = options->extract("hostaddr")) {
        if (!options->try_emplace("host", numeric.mapped()).second)
            throw failure{"cannot specify both host and hostaddr"};
    }
    for (const auto& [name, value] : *options) {
        if (std::ranges::count(known_options, name, &known_option::name) == 0)
            throw failure{
                fmt::format("connection option {} is not supported", config::in_quotes(name))};
    }
    for (const auto& [name, variable] : known_options) {
        const char* const value = variable ? std::getenv(variable) : nullptr;
        if (value) options->try_emplace(std::string{name}, value);
    }
    return *options;
}

std::vector<address> servers_in(ha::conninfo_options& options)
{
    const auto hosts = items_of(options["host"]);
    const auto ports = items_of(options["port"]);
    if (ports.size() != 1 && ports.size() != hosts.size()) {
        throw failure{
            fmt::format("could not match {} port numbers to {} hosts", ports.size(), hosts.size())};
    }
    std::vector<address> servers;
    for (std::size_t i = 0; i < hosts.size(); ++i) {
        servers.push_back({std::string{hosts[i].empty() ? config::socket_directory : hosts[i]},
                           port_from(ports[ports.size() == 1 ? 0 : i], 5432)});
    }
    return servers;
}

config::settings tls_in(ha::conninfo_options& options, const std::string& home)
{
    const auto path = [&](const char* name) {
        const auto& given = options[name];
        return given.empty() || given == "system" ? given
                                                  : std::filesystem::absolute(given).string();
    };
    config::settings parsed;
    parsed.backend_ssl_ca_cert = path("sslrootcert");
    parsed.backend_ssl_crl_file = path("sslcrl");
    parsed.backend_ssl_cert = path("sslcert");
    parsed.backend_ssl_key = path("sslkey");
    auto mode = options["sslmode"];
    if (mode.empty() && parsed.backend_ssl_ca_cert == "system") mode = "verify-full";
    if (mode.empty() || mode == "allow") mode = "prefer";
    if (config::assign(parsed, *config::find_plain("backend_ssl_mode"), 0, "sslmode", mode))
        throw failure{fmt::format("invalid sslmode value {}", config::in_quotes(mode))};
    if (mode.starts_with("verify") && parsed.backend_ssl_ca_cert.empty())
        parsed.backend_ssl_ca_cert = home + "/.postgresql/root.crt";
    return parsed;
}

}  // namespace

std::string address::text() const
{
    const auto shown = config::printable(host);
    return !host.contains(':') ? fmt::format("{}:{}", shown, port)
                               : fmt::format("[{}]:{}", shown, port);
}

address address_from(std::string_view text, int default_port)
{
    const auto colon = text.rfind(':');
    const bool has_port =
        colon != text.npos && colon > 0 && (text[colon - 1] == ']' || colon == text.find(':'));
    auto host = has_port ? text.substr(0, colon) : text;
    if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
    if (host.empty()) throw failure{"host name must not be empty"};
    return {std::string{host}, port_from(has_port ? text.substr(colon + 1) : "", default_port)};
}

target read_target(std::string_view conninfo, std::ostream& terminal)
{
    auto options = options_in(conninfo);
    const auto own = own_account();
    const char* const named_home = std::getenv("HOME");
    const std::string home = named_home ? named_home : own.home;
    const auto value_or = [&](const char* name, const std::string& fallback) {
        return options[name].empty() ? fallback : options[name];
    };
    target parsed{.servers = servers_in(options),
                  .login = {.user = value_or("user", own.name),
                            .database = value_or("dbname", "postgres"),
                            .password = options["password"],
                            .application_name = "pgtorii init"},
                  .tls = tls_in(options, home)};
    if (!parsed.login.password.empty()) return parsed;
    const auto& first = parsed.servers.front();
    const auto found =
        pcp_client::read_password(value_or("passfile", home + "/.pgpass"),
                                  first.host == config::socket_directory ? "localhost" : first.host,
                                  first.port, parsed.login.user, terminal, parsed.login.database);
    if (found) parsed.login.password = found->view();
    return parsed;
}

}  // namespace pgtorii::admin::init
