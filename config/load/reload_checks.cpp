#include "config/load/reload_checks.hpp"

#include "config/load/reload.hpp"
#include "config/load/written_value.hpp"
#include "config/parameters/database_names.hpp"
#include "config/parameters/parameter.hpp"
#include "core/base/absent_file.hpp"
#include "core/base/always_assert.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::config {
namespace {

bool always(const settings& /*values*/)
{
    return true;
}

bool has_client_tls(const settings& values)
{
    return values.ssl;
}

bool has_server_tls(const settings& values)
{
    return values.backend_ssl_mode == server_tls::automatic
               ? values.ssl
               : values.backend_ssl_mode != server_tls::disable;
}

/// Returns true if backend_ssl_mode demands more than its default does.
bool has_stricter_server_tls(const settings& values)
{
    return has_server_tls(values) && !(values.ssl && values.backend_ssl_mode == server_tls::prefer);
}

bool has_patroni_tls(const settings& values)
{
    return values.patroni_urls.text.contains("https://");
}

bool shows_certificate(const settings& values)
{
    return values.ssl || (values.use_watchdog && values.wd_ssl);
}

bool uses_ssl_ca(const settings& values)
{
    return shows_certificate(values) ||
           (has_server_tls(values) && values.backend_ssl_ca_cert.empty());
}

bool has_any_tls(const settings& values)
{
    return shows_certificate(values) || has_server_tls(values) || has_patroni_tls(values);
}

struct access_parameter {
    std::string_view name;
    bool (*is_in_effect)(const settings&) = always;
};

/// A reload is rejected if one of these parameters is in effect, and changes because its line is
/// gone. Their defaults admit more clients, grant other privileges, or protect connections less.
/// Tokens, admin_users and stats_users are not listed, because deleting such a line revokes access.
constexpr access_parameter access_parameters[] = {
    {"enable_pool_hba"},
    {"pool_passwd"},
    {"auth_query"},
    {"auth_user"},
    {"auth_dbname", [](const settings& values) { return !values.auth_user.empty(); }},
    {"auth_cache_expire"},
    {"auth_delay"},
    {"clear_text_requires_ssl",
     [](const settings& values) { return values.allow_clear_text_frontend_auth; }},
    {"allowed_database_list"},
    {"denied_database_list"},
    {"database_alias_list"},
    {"server_user_list"},
    {"unix_socket_group"},
    {"unix_socket_permissions"},
    {"ssl"},
    {"ssl_ca_cert", uses_ssl_ca},
    {"ssl_ca_cert_dir", uses_ssl_ca},
    {"ssl_crl_file", shows_certificate},
    {"ssl_ciphers", has_client_tls},
    {"ssl_dh_params_file", has_client_tls},
    {"ssl_ecdh_curve", has_client_tls},
    {"ssl_min_protocol_version", has_any_tls},
    {"ssl_prefer_server_ciphers", has_client_tls},
    {"backend_ssl_mode", has_stricter_server_tls},
    {"backend_ssl_ca_cert", has_server_tls},
    {"backend_ssl_crl_file", has_server_tls},
    {"backend_ssl_cert", has_server_tls},
    {"backend_ssl_key", has_server_tls},
    {"patroni_ssl_ca_cert", has_patroni_tls},
    {"pcp_rejoin_user"},
    {"rest_open_metrics", [](const settings& values) { return values.rest_port != 0; }},
    {"rest_ssl", [](const settings& values) { return values.rest_port != 0; }},
    {"wd_authkey", [](const settings& values) { return values.use_watchdog; }},
    {"wd_ssl", [](const settings& values) { return values.use_watchdog; }},
    {"backend_discovery_ssl_name",
     [](const settings& values) {
         return values.backend_discovery != discovery_source::off && has_server_tls(values);
     }},
    {"proxy_protocol_networks"},
    {"server_password_user_list",
     [](const settings& values) { return !values.server_password_command.empty(); }},
};

bool has_backend(const settings& values, std::size_t id)
{
    return id < values.backends.size() && values.backends[id].configured;
}

bool has_backend_at(const settings& values, std::size_t id, const backend& server)
{
    return has_backend(values, id) && values.backends[id].backend_port == server.backend_port &&
           values.backends[id].backend_hostname == server.backend_hostname;
}

struct reload_checker {
    config_file& fresh;
    const config_file& applied;
    const settings& running;

    bool is_set(const std::string& name) const { return fresh.loaded.places.contains(name); }

    void refuse(const std::string& file, std::string message, std::string hint) const
    {
        fresh.loaded.diagnostics.push_back(
            {severity::error, file, 0, std::move(message), std::move(hint)});
    }

    void check_names() const
    {
        const auto& earlier = applied.loaded.diagnostics;
        for (auto& each : fresh.loaded.diagnostics) {
            if (each.message.starts_with(unknown_parameter_message) &&
                std::ranges::count(earlier, each.message, &diagnostic::message) == 0)
                each.level = severity::error;
        }
    }

    void check_access() const
    {
        for (const auto& [name, is_in_effect] : access_parameters) {
            const auto* const row = find_plain(name);
            always_assert(row != nullptr);
            if (is_set(std::string{name}) ||
                row->get(fresh.loaded.values, 0) == row->get(running, 0))
                continue;
            // The same reload may turn off the feature that the parameter belongs to.
            auto with_line = reload(running, fresh.loaded.values).values;
            const auto failure = row->set(with_line, 0, *row, row->get(running, 0));
            always_assert(!failure);
            if (!is_in_effect(running) || !is_in_effect(with_line)) continue;
            refuse(fresh.path, fmt::format("\"{}\" controls access, and is no longer set", name),
                   fmt::format("Restore the line. To return to the default, write {}.",
                               written_setting(name, row->default_text)));
        }
    }

    /// pgtorii starts without its auth_file, but a reload must not lock out all users.
    void check_auth_file() const
    {
        const bool had_users = std::ranges::any_of(applied.secret_files, [this](const auto& path) {
            return applied.texts.contains(path);
        });
        for (const auto& path : fresh.secret_files) {
            if (had_users && !fresh.texts.contains(path))
                refuse(path, "the file can no longer be read", "Restore it, and reload again.");
        }
    }

    void check_backend(std::size_t id) const
    {
        const auto& server = running.backends[id];
        const auto& values = fresh.loaded.values;
        if (!server.configured || has_backend_at(values, id, server)) return;
        for (std::size_t other = 0; other < values.backends.size(); ++other) {
            if (!has_backend_at(values, other, server) || has_backend_at(running, other, server))
                continue;
            refuse(fresh.path, fmt::format("node {} cannot become node {} at a reload", id, other),
                   "Keep the node IDs of the other backends when you remove one. Renumbering needs "
                   "a restart.");
        }
        if (has_backend(values, id)) return;
        if (is_set(fmt::format("backend_hostname{}", id))) {
            refuse(fresh.path, fmt::format("\"backend_port{}\" is no longer set", id),
                   fmt::format("To remove the node, delete backend_hostname{} too.", id));
        }
        if (values.auth_query_node == static_cast<int>(id)) {
            refuse(fresh.path, fmt::format("cannot remove node {}: it is the auth_query_node", id),
                   "Set auth_query_node to another node, or to -1.");
        }
    }
};

}  // namespace

void check_reload(config_file& fresh, const config_file& applied, const settings& running)
{
    const reload_checker checker{fresh, applied, running};
    // Skip the other checks after an error: they would report the invalid line again, as a
    // parameter that is not set.
    const bool is_readable = !fresh.loaded.has_errors();
    checker.check_names();
    if (!is_readable) return;
    const auto& values = fresh.loaded.values;
    if (values.is_from_pgbouncer_ini != running.is_from_pgbouncer_ini) {
        return checker.refuse(fresh.path, "the file is empty, or its format has changed",
                              "To change between pgbouncer.ini and pgpool.conf, restart pgtorii.");
    }
    if (running.is_from_pgbouncer_ini) return checker.check_auth_file();
    const bool has_lost_servers = has_managed_cluster(running) ||
                                  (!has_only_definitions(values) &&
                                   (has_only_definitions(running) || is_absent_file(fresh.path)));
    if (!has_managed_cluster(values) && has_lost_servers) {
        return checker.refuse(fresh.path, "the file is missing or configures no backend",
                              "If the configuration has moved, restart pgtorii.");
    }
    checker.check_access();
    for (std::size_t id = 0; id < running.backends.size(); ++id) checker.check_backend(id);
}

}  // namespace pgtorii::config
