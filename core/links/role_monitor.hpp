#pragma once

#include "core/links/link_pool.hpp"
#include "core/login/lockout.hpp"
#include "core/login/lookup_connection.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/settings/shared_settings.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

namespace pgtorii::core {

/// Tells the sessions of a user to end.
struct lockout_order {
    std::shared_ptr<pool> of;
    std::string reason;
    clock::time_point begun_before;  ///< Later sessions have passed a new login.
    bool spares_transactions = false;
};

/// Finds the pools whose users have been locked out. A session may have no process on the primary
/// that an administrator could terminate. One query in each role_check_period covers all pools that
/// have sessions or admit clients without a server. Belongs to the control thread, except for
/// watch().
///
/// Invariant: only a result from the primary ends sessions, never a failure.
class role_monitor {
public:
    using termination = std::function<void(const std::vector<lockout_order>&)>;

    role_monitor(boost::asio::io_context& control, link_pool& links, settings_ptr settings,
                 termination terminate);

    void start();
    void on_view(const ha::cluster_view_ptr& view);
    void reconfigure(settings_ptr settings);
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }
    /// Adds a pool to the periodic check. Call it once, when a client has logged in. `oid` is that
    /// of the role, or zero if it is unknown. Any thread.
    void watch(std::weak_ptr<pool> owner, role_login login, std::uint32_t oid);

    /// Closes the connection if it is in this database.
    void leave(std::string_view database);
    /// While this is false, the connection is closed after each check.
    void set_lingering(bool may_linger) { may_linger_ = may_linger; }

    void stop();
    runtime::awaitable<> join() { return tasks_.join(); }

private:
    struct watched_pool {
        std::weak_ptr<pool> owner;
        role_login login;
        core::lockout lockout;
        bool is_due = false;  // the running check covers this pool
    };
    using statuses = std::map<role_login, role_status>;
    /// The pause after a server error. Immediate retries would fill the server's log.
    static constexpr std::chrono::seconds failure_pause{10};

    runtime::awaitable<> run();
    std::vector<role_login> select_due(clock::time_point now);
    runtime::awaitable<bool> connect();
    runtime::awaitable<> read(std::span<const role_login> logins, statuses& found);
    void apply(const statuses& found, clock::time_point at);
    /// Ends the transactions whose lockout_grace_period is over. Returns when the next one is.
    clock::time_point end_overdue(clock::time_point now);
    void log_failure(const std::string& detail);
    void close();

    boost::asio::io_context& control_;
    link_pool& links_;
    settings_ptr settings_;
    const termination terminate_;
    runtime::tls_context_ptr tls_;
    ha::cluster_view_ptr view_;
    std::vector<watched_pool> watched_;
    std::map<role_login, clock::time_point> failed_at_;
    std::vector<lockout_order> in_grace_;
    std::shared_ptr<lookup_connection> connection_;
    clock::time_point next_check_at_{};
    clock::time_point reconnect_at_{};
    std::string logged_failure_;
    bool may_linger_ = true;
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::core
