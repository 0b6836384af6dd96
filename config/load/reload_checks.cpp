#include "config/load/reload_checks.hpp"

#include "config/load/written_value.hpp"
#include "config/parameters/names.hpp"
#include "config/parameters/parameter.hpp"
#include "core/base/absent_file.hpp"
#include "core/base/always_assert.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::config {
namespace {

/// A reload is rejected if one of these parameters changes because its line is gone. Their defaults
/// admit more clients, grant other privileges, or protect connections less. Tokens, admin_users and
/// stats_users are not listed, because deleting such a line revokes access.
constexpr std::string_view access_parameters[] = {
    "enable_pool_hba",
    "pool_passwd",
    "auth_query",
    "auth_user",
    "auth_dbname",
    "auth_cache_expire",
    "auth_delay",
    "clear_text_requires_ssl",
    "allowed_database_list",
    "denied_database_list",
    "database_alias_list",
    "server_user_list",
    "unix_socket_group",
    "unix_socket_permissions",
    "ssl",
    "ssl_ca_cert",
    "ssl_ca_cert_dir",
    "ssl_crl_file",
    "ssl_ciphers",
    "ssl_dh_params_file",
    "ssl_ecdh_curve",
    "ssl_min_protocol_version",
    "ssl_prefer_server_ciphers",
    "backend_ssl_mode",
    "backend_ssl_ca_cert",
    "backend_ssl_crl_file",
    "backend_ssl_cert",
    "backend_ssl_key",
    "patroni_ssl_ca_cert",
    "pcp_rejoin_user",
    "rest_open_metrics",
    "rest_ssl",
    "wd_authkey",
    "wd_ssl",
    "backend_discovery_ssl_name",
    "proxy_protocol_networks",
    "server_password_user_list",
};

/// If a truncated file lost one of these parameters, that would go unnoticed until a server fails
/// or lags.
constexpr std::string_view safety_parameters[] = {
    "sr_check_user",
    "health_check_user",
    "health_check_period",
    "auto_promote",
    "synchronous_mode",
    "failover_command",
    "follow_primary_command",
    "fence_command",
    "restart_command",
    "cluster_manager",
    "use_watchdog",
    "delegate_ip",
    "causal_reads",
    "backend_discovery",
    "peer_hosts",
    "server_password_command",
};

/// A file that has lost this many settings from its end counts as truncated. Removing fewer often
/// just undoes a temporary addition.
constexpr std::size_t truncated_setting_count_min = 5;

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
        for (const auto name : access_parameters) {
            const auto* const row = find_plain(name);
            always_assert(row != nullptr);
            if (is_set(std::string{name}) ||
                row->get(fresh.loaded.values, 0) == row->get(running, 0))
                continue;
            refuse(fresh.path, fmt::format("\"{}\" controls access, and is no longer set", name),
                   fmt::format("Restore the line. To return to the default, write {}.",
                               written_setting(name, row->default_text)));
        }
    }

    /// Whether `file` has lost more than an administrator usually deletes from its end.
    bool has_lost_important_settings(const std::string& file) const
    {
        const auto backend_count = [](const settings& version) {
            return std::ranges::count(version.backends, true, &backend::configured);
        };
        const auto removed = backend_count(running) - backend_count(fresh.loaded.values);
        if (removed > (fresh.texts.at(file).empty() ? 0 : 1)) return true;
        std::size_t count = 0;
        for (const auto& [name, place] : applied.loaded.places) {
            if (place.file != file && fresh.texts.contains(place.file)) continue;
            const auto [row, index, failure] = find_named(name);
            const auto& values = fresh.loaded.values;
            if (row->get(values, index) == row->get(applied.loaded.values, index) ||
                (row->slots == slots::backends && !has_backend(values, index)))
                continue;
            if (++count >= truncated_setting_count_min ||
                std::ranges::count(safety_parameters, std::string_view{name}) > 0)
                return true;
        }
        return false;
    }

    void check_truncation() const
    {
        const auto is_blank = [](unsigned char each) { return each <= ' '; };
        for (const auto& [file, text] : fresh.texts) {
            const auto before = applied.texts.find(file);
            if (before == applied.texts.end() || before->second.size() <= text.size() ||
                !before->second.starts_with(text))
                continue;
            const auto lost = std::string_view{before->second}.substr(text.size());
            // Without a final newline, shortening the last value is an ordinary edit.
            const bool ends_in_word = !text.empty() && !is_blank(text.back()) &&
                                      !is_blank(lost.front()) &&
                                      lost.find('\n') != std::string_view::npos;
            if (!ends_in_word && !has_lost_important_settings(file)) continue;
            refuse(file,
                   fmt::format("the file appears to be truncated: it has only the first {} of its "
                               "{} bytes",
                               text.size(), before->second.size()),
                   "Restore the file. If you have deleted its end on purpose, append a comment.");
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
    const auto has_servers = [](const settings& version) {
        return !version.backends.empty() || version.backend_discovery != discovery_source::off;
    };
    if (!has_servers(fresh.loaded.values) && (has_servers(running) || is_absent_file(fresh.path))) {
        return checker.refuse(fresh.path, "the file is missing or configures no backend",
                              "If the configuration has moved, restart pgtorii.");
    }
    checker.check_truncation();
    checker.check_access();
    for (std::size_t id = 0; id < running.backends.size(); ++id) checker.check_backend(id);
}

}  // namespace pgtorii::config
