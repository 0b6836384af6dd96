#include "admin/init/init_target.hpp"

#include "admin/cli/own_account.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "config/parameters/parameter.hpp"
#include "config/text/text.hpp"
#include "ha/client/libpq_options.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>

namespace pgtorii::admin::init {

namespace {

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

template <class Value>
Value value_or_failure(std::expected<Value, std::string> found)
{
    if (!found) throw failure{found.error()};
    return std::move(*found);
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
    if (options["sslcertmode"] != "disable") {
        parsed.backend_ssl_cert = path("sslcert");
        parsed.backend_ssl_key = path("sslkey");
    }
    const auto assign = [&](const char* parameter, const char* option, const std::string& value) {
        if (config::assign(parsed, *config::find_plain(parameter), 0, option, value))
            throw failure{fmt::format("invalid {} value {}", option, config::in_quotes(value))};
    };
    constexpr const char* version = "ssl_min_protocol_version";
    assign(version, version, options[version].empty() ? "TLSv1.2" : options[version]);
    auto mode = options["sslmode"];
    if (mode.empty() && parsed.backend_ssl_ca_cert == "system") mode = "verify-full";
    if (mode.empty() || mode == "allow") mode = "prefer";
    assign("backend_ssl_mode", "sslmode", mode);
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
    const auto own = own_account();
    const char* const named_home = std::getenv("HOME");
    const std::string home = named_home ? named_home : own.home;
    auto options = value_or_failure(
        ha::resolve_conninfo(conninfo, home, [](const char* name) { return std::getenv(name); }));
    const auto methods = value_or_failure(ha::allowed_login_methods(options["require_auth"]));
    const auto value_or = [&](const char* name, const std::string& fallback) {
        return options[name].empty() ? fallback : options[name];
    };
    target parsed{.servers = servers_in(options),
                  .login = {.user = value_or("user", own.name),
                            .database = value_or("dbname", "postgres"),
                            .password = options["password"],
                            .application_name = "pgtorii init",
                            .options = options["options"],
                            .allowed_methods = methods},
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
