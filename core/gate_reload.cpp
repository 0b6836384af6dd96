// Other settings, and other certificates, for a gate that runs.

#include "core/gate.hpp"

#include "core/runtime/log.hpp"
#include "core/runtime/tls_loading.hpp"

#include <tuple>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// Links of before would not be what the administrator has asked for since: not encrypted, or to a
/// server that nobody has verified.
bool has_other_tls_to_servers(const config::settings& before, const config::settings& after)
{
    const auto wishes = [](const config::settings& of) {
        return std::tie(of.ssl, of.backend_ssl_mode, of.backend_ssl_ca_cert,
                        of.backend_ssl_crl_file, of.backend_ssl_cert, of.backend_ssl_key,
                        of.ssl_ca_cert, of.ssl_ca_cert_dir, of.ssl_min_protocol_version);
    };
    return wishes(before) != wishes(after);
}

std::string reason_with_hint(const std::string& message, const std::string& hint)
{
    return hint.empty() ? message : fmt::format("{}; hint: {}", message, hint);
}

}  // namespace

/// Certificates and keys are read at every reload, because their files change under the same names.
/// Open connections keep the ones that they began with.
awaitable<std::optional<std::string>> gate::install(settings_ptr settings, login_rules_ptr login)
{
    runtime::tls_contexts tls;
    try {
        tls = co_await runtime::load_tls(control_.get_executor(), settings);
    } catch (const runtime::tls_failure& wrong) {
        co_return reason_with_hint(
            fmt::format("SSL configuration was not reloaded: {}", wrong.what()), wrong.hint);
    }
    const bool needs_new_connections = has_other_tls_to_servers(*settings_, *settings);
    const std::function<void()> commit = [&] {
        settings_ = settings;
        login_ = login;
        tls_ = tls;
        publish_configuration();
    };
    if (const auto refused = co_await cluster_->drain_removed_nodes(*settings, commit))
        co_return reason_with_hint(refused->message, refused->detail);
    co_await synchronize_workers();
    if (needs_new_connections) {
        // No worker opens a connection in the old way any more.
        cluster_->renew_connections();
        co_await synchronize_workers();
    }
    co_return std::nullopt;
}

void gate::publish_configuration()
{
    derive_ahead(login_, calculations_);
    runtime::log::configure(*settings_);
    cluster_->use_tls(tls_);
    cluster_->reconfigure(settings_, login_);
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
