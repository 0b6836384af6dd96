#pragma once

#include "config/load/config_file.hpp"
#include "config/load/reload.hpp"
#include "core/login/login_rules.hpp"
#include "core/options/command_line.hpp"
#include "core/reload/reload_result.hpp"
#include "core/reload/secret_files.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/view/refusal.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace pgtorii::core {

/// The files that the process has started with.
struct startup_files {
    command_line call;
    config::config_file file;
    secret_digests secrets;
};

/// Runs the reloads of a process one at a time, and logs them. All files are read and checked
/// before anything changes. Control thread only.
class reloader {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    /// Puts the configuration into effect, and keeps the TLS contexts unless it gets new ones. If
    /// it returns a refusal, it has changed nothing.
    using installer = std::function<runtime::awaitable<ha::outcome>(
        settings_ptr, login_rules_ptr, std::optional<runtime::tls_contexts>)>;

    /// `settings` and `login` are the variables that `install` replaces, and must outlive this
    /// object. If `login` is null, the authentication files are not read.
    reloader(runtime::executor home, startup_files first, const settings_ptr& settings,
             const login_rules_ptr& login, installer install);

    /// Reads the files again, and applies all of them or none.
    runtime::awaitable<reload_result> run();
    /// Changes one of PgBouncer's settings until the next reload.
    runtime::awaitable<ha::outcome> override_setting(std::string name, std::string value);
    const reload_result& last() const { return last_; }
    /// Returns pgpool.conf as a reload would read it now.
    config::load_outcome preview() const;

    /// Reloads changed certificates and passwords every secret_check_period, until it is cancelled.
    runtime::awaitable<> watch_secrets();
    secret_failures failures() const;

private:
    /// The current contents of the files. Reading stops at the first file with an error.
    struct candidate {
        config::config_file file;
        config::settings wanted{};        // with the passwords of pool_passwd
        config::reload_outcome merged{};  // keeps the running values that need a restart
        login_rules_outcome login{};
        secret_digests secrets{};
    };

    /// Loads a group of files that had these digests. Returns why it has failed, or an empty
    /// string.
    using partial_reload = runtime::awaitable<std::string> (reloader::*)(const file_digests&);

    runtime::awaitable<> lock();
    void unlock();
    static candidate read(const command_line& call, const config::config_file& applied,
                          const config::settings& running, const login_rules_ptr& login);
    runtime::awaitable<candidate> read_in_background() const;
    reload_result report(const candidate& fresh) const;
    runtime::awaitable<ha::outcome> install(settings_ptr settings, login_rules_ptr login);
    void log_rejection(const candidate& fresh) const;
    void log_changes(const candidate& fresh) const;

    runtime::awaitable<> run_refresh_command(std::string text);
    runtime::awaitable<> check_files(secret_watch& watch, partial_reload reload);
    runtime::awaitable<std::string> reload_certificates(const file_digests& expected);
    runtime::awaitable<std::string> reload_passwords(const file_digests& expected);

    runtime::executor home_;
    command_line invocation_;
    config::config_file applied_;
    const settings_ptr& settings_;
    const login_rules_ptr& login_;
    installer install_;
    reload_result last_;
    secret_watch certificates_;
    secret_watch passwords_;
    std::string command_failure_;  // why secret_refresh_command has failed, or empty
    bool is_running_ = false;
    runtime::timer ended_;  // never expires: cancelled at the end of each reload
};

/// Returns the values of `file`, with the passwords in pool_passwd and the option -d.
config::settings completed_settings(const config::config_file& file, const command_line& call,
                                    const config::settings* running = nullptr);

}  // namespace pgtorii::core
