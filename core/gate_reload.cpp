// Applies new settings and certificates to the running process.

#include "core/gate.hpp"

#include "core/peers/cancel_forwarder.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/client/password_source_io.hpp"

#include <tuple>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// Returns true if the TLS settings for servers have changed. Existing connections might then lack
/// the encryption or verification that is required.
bool has_server_tls_changed(const config::settings& before, const config::settings& after)
{
    const auto tls_settings = [](const config::settings& of) {
        return std::tie(of.ssl, of.backend_ssl_mode, of.backend_ssl_ca_cert,
                        of.backend_ssl_crl_file, of.backend_ssl_cert, of.backend_ssl_key,
                        of.ssl_ca_cert, of.ssl_ca_cert_dir, of.ssl_min_protocol_version,
                        of.backend_discovery_ssl_name);
    };
    return tls_settings(before) != tls_settings(after);
}

}  // namespace

/// Puts a reloaded configuration into effect. Open connections keep the certificates that they
/// began with.
awaitable<ha::outcome> gate::install(settings_ptr settings, login_rules_ptr login,
                                     std::optional<runtime::tls_contexts> tls)
{
    const bool needs_new_connections = has_server_tls_changed(*settings_, *settings);
    const std::function<void()> commit = [&] {
        settings_ = settings;
        login_ = login;
        if (tls) tls_ = *tls;
        publish_configuration();
    };
    if (const auto refused = co_await cluster_->drain_removed_nodes(*settings, commit))
        co_return refused;
    co_await synchronize_workers();
    if (needs_new_connections) {
        // By now, no worker opens connections with the old settings.
        cluster_->renew_connections();
        co_await synchronize_workers();
    }
    co_return std::nullopt;
}

void gate::publish_configuration()
{
    derive_ahead(login_, calculations_);
    runtime::log::configure(*settings_);
    passwords_->reconfigure(*settings_);
    cluster_->use_tls(tls_);
    cluster_->reconfigure(settings_, login_);
    forwarder_->configure(settings_, tls_.peers);
    if (watchdog_) {
        watchdog_->use_tls(tls_);
        watchdog_->reconfigure(settings_);
    }
    on_each_home([settings = settings_, login = login_, tls = tls_](session_home& home) {
        home.publish(tls);
        for (auto* const each : home.clusters) each->publish(tls);
        home.publish(settings, login);
        for (auto* const each : home.clusters) each->publish(settings);
    });
}

}  // namespace pgtorii::core
