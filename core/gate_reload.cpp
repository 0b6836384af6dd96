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

}  // namespace

void gate::reload()
{
    log(config::message_level::log, "reload config files.");
    auto fresh = load_again_({settings_, login_});
    settings_ = std::move(fresh.settings);
    login_ = std::move(fresh.login);
    derive_ahead(login_, calculations_);
    runtime::log::configure(*settings_);
    cluster_->reconfigure(settings_, login_);
    if (watchdog_) watchdog_->reconfigure(settings_);
    on_each_home([settings = settings_, login = login_](session_home& home) {
        home.publish(settings, login);
        for (auto* const each : home.clusters) each->publish(settings);
    });
    tasks_.spawn([this] { return reload_tls(); });
}

/// Certificates and keys are read again at every reload: what is in their files changes, and not
/// their names. Connections that exist keep what they were made with.
awaitable<> gate::reload_tls()
{
    const auto settings = settings_;
    const auto number = ++tls_reload_count_;
    try {
        auto made = co_await runtime::load_tls(control_.get_executor(), settings);
        // A passphrase command may take its time: what a later reload wants counts.
        if (number != tls_reload_count_) co_return;
        tls_ = std::move(made);
    } catch (const runtime::tls_failure& wrong) {
        log(config::message_level::warning,
            fmt::format("SSL configuration was not reloaded: {}", wrong.what()), {}, wrong.hint);
        co_return tell_of_reload();
    }
    cluster_->use_tls(tls_);
    if (watchdog_) watchdog_->use_tls(tls_);
    const bool needs_other_links =
        has_other_tls_to_servers(*std::exchange(tls_settings_, settings), *settings);
    // Only when no worker opens a link in the old way any more.
    const auto left = std::make_shared<std::atomic<std::size_t>>(lanes_.size());
    on_each_home([this, tls = tls_, left, needs_other_links](session_home& home) {
        home.publish(tls);
        for (auto* const each : home.clusters) each->publish(tls);
        if (--*left == 0 && needs_other_links) cluster_->renew_connections();
    });
    tell_of_reload();
}

/// Workers take what they are given in its order: when the last of them has this, whoever connects
/// gets what the files say.
void gate::tell_of_reload()
{
    on_each_home([left = std::make_shared<std::atomic<std::size_t>>(lanes_.size())](auto&) {
        if (--*left == 0) log(config::message_level::log, "reload is complete.");
    });
}

}  // namespace pgtorii::core
