#pragma once

#include "config/parameters/settings.hpp"
#include "core/login/credential.hpp"
#include "core/login/lookup_connection.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/view/cluster_view.hpp"

#include <boost/asio/io_context.hpp>

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// What a server says of a user who logs in.
struct user_facts {
    credential_ptr credential;       ///< By auth_query; null: it gives none for him.
    std::vector<std::string> roles;  ///< That he is in.
    clock::time_point roles_read_at{};
    bool is_listed = false;  ///< auth_query has returned his row.
    bool knows_roles = true;
    bool is_whole = true;           ///< Else the server has refused a question. Not kept then.
    bool has_query_failed = false;  ///< auth_query has failed, so the user may have a password.
};
using user_facts_ptr = std::shared_ptr<const user_facts>;

/// As whom users are looked up. There is a backend.
ha::check_login login_of_directory(const config::settings& settings);

/// Asks a server about users whom pool_passwd doesn't know (auth_query), and about their roles, as
/// auth_user and on a connection of its own, which no client's settings ever touch. Belongs to
/// the control thread, but for ask().
///
/// A SCRAM exchange cannot be repeated, so a password comes from a query that began after the login
/// did. The logins of a user that wait together share one. A result younger than auth_cache_expire
/// serves logins that need only roles, and all logins while the primary does not answer.
class user_directory {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    using listener = std::function<void(user_facts_ptr)>;

    using retirement = std::function<void(const credential& gone, std::string_view user)>;

    /// `retire` hears of each credential that is its user's no more.
    user_directory(boost::asio::io_context& control, const settings_ptr& settings,
                   retirement retire);
    ~user_directory();

    void start();
    void on_view(const ha::cluster_view_ptr& view);
    /// `names_roles`: pool_hba.conf does, so that they are asked for too. A running lookup
    /// continues, unless the settings of lookups have changed.
    void reconfigure(const settings_ptr& settings, bool names_roles);
    /// For new connections; null: plain text.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }

    /// `told` is called once, on the control thread; null: nobody could be asked. A question whose
    /// askers have all gone (`is_wanted`, called on that thread) is dropped. `database` is the
    /// client's, which matters for a defined name without auth_dbname. Any thread.
    void ask(std::string user, std::string database, bool wants_password, listener told,
             std::function<bool()> is_wanted);
    /// Forgets all users, because other servers are asked from now on.
    void forget();
    /// While this is false, the connection is closed after each lookup.
    void set_lingering(bool may_linger);

    /// Closes the connection, after the running lookup if there is one.
    void reconnect();
    /// Closes the connection if it is in this database.
    void leave(std::string_view database);

    std::vector<int> servers_to_ask() const;
    bool is_connected() const { return channel_ != nullptr; }

    void stop();
    runtime::awaitable<void> join() { return tasks_.join(); }

private:
    struct subject {
        std::string user;
        std::string database;  // where the lookup runs; empty if the settings say that
        auto operator<=>(const subject&) const = default;
    };
    struct known_user {
        user_facts_ptr facts;
        clock::time_point asked_at{};
    };
    static constexpr std::size_t known_count_max = 10'000;
    static constexpr clock::duration reconnect_pause = std::chrono::seconds(1);
    /// After a lookup has taken this long, cached results are used until it ends.
    static constexpr clock::duration stall_limit = std::chrono::seconds(2);
    static constexpr clock::duration roles_life = std::chrono::seconds(1);
    static constexpr clock::duration idle_limit = std::chrono::seconds(30);

    struct asker {
        listener told;
        std::function<bool()> is_wanted;
    };
    void take_question(subject user, bool wants_password, asker who);
    user_facts_ptr cached(const subject& user) const;
    void answer_from_cache(const subject& user, std::vector<asker>& askers) const;
    void on_stall(const subject& user);
    runtime::awaitable<> serve();
    using channel_ptr = std::shared_ptr<lookup_connection>;

    runtime::awaitable<user_facts_ptr> look_up(const subject& user);
    runtime::awaitable<std::shared_ptr<user_facts>> ask_server(const subject& user);
    bool accepts_name(std::string_view returned, std::string_view user);
    runtime::awaitable<bool> open_channel();
    runtime::awaitable<bool> open_channel_to(int node);
    runtime::awaitable<bool> open_channel_to(ha::node_view node);
    runtime::awaitable<bool> converse(channel_ptr with);
    ha::check_login login() const;
    void close_channel();
    void remember(const subject& user, const std::shared_ptr<user_facts>& facts);

    boost::asio::io_context& control_;
    std::shared_ptr<const config::settings> settings_;
    bool names_roles_ = false;
    retirement retire_;
    runtime::tls_context_ptr tls_;
    ha::cluster_view_ptr view_;
    std::map<subject, known_user> known_;
    std::map<subject, std::vector<asker>> waiting_;
    /// Users with and without a known password take turns: anybody can invent names.
    std::array<std::deque<subject>, 2> questions_;
    std::vector<asker> served_;  // by the running lookup
    std::string database_;       // see subject; of the connection and of the running lookup
    bool may_linger_ = true;
    bool is_login_rejected_ = false;   // in the running lookup
    bool has_warned_of_name_ = false;  // since the last reload
    bool is_stalled_ = false;
    bool is_looking_up_ = false;
    bool is_channel_outdated_ = false;  // since the running lookup began
    clock::time_point reconnect_at_{};
    channel_ptr channel_;  // who talks on it keeps it: a reload may replace it
    runtime::timer wake_;
    runtime::timer stall_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::core
