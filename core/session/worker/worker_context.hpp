#pragma once

#include "config/auth/network_list.hpp"
#include "config/parameters/session_change.hpp"
#include "config/parameters/settings.hpp"
#include "core/links/cancel_registry.hpp"
#include "core/links/connection_budget.hpp"
#include "core/login/client_counts.hpp"
#include "core/login/login_pressure.hpp"
#include "core/login/login_rules.hpp"
#include "core/prepared/prepared_statements.hpp"
#include "core/runtime/loop/awaited_value.hpp"
#include "core/runtime/loop/descriptor.hpp"
#include "core/runtime/loop/side_threads.hpp"
#include "core/runtime/loop/worker.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "core/session/request/session_work.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "core/settings/shared_settings.hpp"
#include "core/statistics/census.hpp"
#include "core/statistics/query_table.hpp"
#include "core/statistics/session_stats.hpp"
#include "ha/view/cluster_view.hpp"
#include "protocol/pg_error.hpp"
#include "protocol/writer.hpp"
#include "routing/catalog/catalog_facts.hpp"
#include "routing/catalog/declared_types.hpp"
#include "routing/sql/fact_cache.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace pgtorii::core {

class cancel_forwarder;
class cluster_context;
class query_cache;
class session_settings;

/// Answers the statements that pgtorii serves itself (SHOW POOL_*, PGPOOL SHOW ...). The admin
/// folder gives it: core knows nothing of admin.
class local_commands {
public:
    struct question {
        const routing::statement_facts& statement;
        const config::settings& settings;    ///< The session's.
        const config::settings& configured;  ///< What PGPOOL RESET goes back to.
        config::session_changes& changes;    ///< PGPOOL SET and RESET: the answer changes them.
        const ha::cluster_view_ptr& view;
        int balanced_node;
        const census* everybody = nullptr;  ///< Given if census_for() asks for one.
        query_cache* cache = nullptr;       ///< Null: it is off.
        std::string_view user{};
        std::string_view database{};
        std::string_view login_user{};  ///< As whom the client has authenticated.
        bool is_superuser = false;      ///< As the session's server has reported.
        std::function<void()> reset_queries{};
    };
    virtual ~local_commands() = default;
    /// Returns what the answer to this statement needs from all workers.
    virtual census_scope census_for(const routing::statement_facts& statement) const = 0;
    /// Appends RowDescription, DataRows and CommandComplete (no ReadyForQuery), or returns why not.
    virtual std::optional<protocol::pg_error> answer(const question& asked,
                                                     protocol::message_buffer& out) const = 0;
};

/// Makes the session of a client that has just connected. `peer`: for the log, "127.0.0.1" and the
/// port, or "[local]".
using session_maker = std::unique_ptr<hosted_session> (*)(class worker_context& worker,
                                                          std::uint64_t id,
                                                          runtime::descriptor socket,
                                                          std::string peer_host, int peer_port);

/// What exists once in the process and is used by sessions of all workers. Outlives them.
struct process_services {
    session_maker make_session;
    cancel_registry& cancels;
    session_stats& figures;
    const local_commands& commands;
    /// Runs a function on that worker. Any thread.
    std::function<void(int worker, std::function<void(class worker_context&)>)> run_on;
    /// For derivations of keys, which take milliseconds.
    runtime::side_threads& calculations;
    /// For PAM and LDAP, which may take seconds.
    runtime::side_threads& look_ups;
    /// For names of addresses, whose servers belong to strangers.
    runtime::side_threads& names;
    /// For the analysis of long statements.
    runtime::side_threads& analyses;
    /// run_on takes numbers below this.
    int worker_count = 0;
    std::size_t descriptor_count_max = 0;  ///< Of the process, less those of the workers.
    /// Has the admin side answer a command of PgBouncer's console: messages without ReadyForQuery.
    /// Any thread.
    std::function<void(console_request, std::function<void(std::string)>)> ask_console;
    /// Makes the cluster of a definition known to all workers, unless a reload has removed it, and
    /// then calls `done`. Any thread.
    std::function<void(std::string definition, std::function<void()> done)> open_cluster{};
    /// Those who have asked for a session, which max_client_connections bounds.
    std::atomic<std::size_t> client_count{0};
    client_counts clients{};
    login_pressure pressure{};
    cancel_forwarder* peers = nullptr;
    /// The process is shutting down, and listens only for cancel requests.
    std::atomic<bool> refuses_logins{false};
    /// A shutdown has been requested, so nobody will end the pause of a defined name.
    std::atomic<bool> is_stopping{false};
};

/// The sessions of one worker, and what they share whichever cluster they use. See cluster_context
/// for the rest.
class worker_context {
public:
    worker_context(runtime::worker& worker_loop, process_services& shared,
                   settings_ptr first_settings, login_rules_ptr first_login,
                   runtime::tls_contexts first_tls);
    worker_context(const worker_context&) = delete;
    worker_context& operator=(const worker_context&) = delete;

    runtime::worker& loop;
    settings_ptr settings;
    runtime::tls_contexts tls;  ///< For new clients.
    process_services& services;
    worker_stats& figures;
    login_rules_ptr login;
    routing::fact_cache facts;
    routing::declared_types declared_types;
    query_table queries;            ///< Must outlive the sessions and their requests.
    bool times_statements = false;  ///< The configured statistics or log need that.
    core::statement_ids statement_ids;
    const routing::query_facts_ptr unreadable_facts;  ///< For a text that is too long.
    std::minstd_rand random;
    /// Lends a session the state for its requests.
    std::unique_ptr<session_work> take_work();
    /// Leaves that state with an idle session, which usually needs it again soon, and reclaims that
    /// of
    /// the session that went idle longest ago.
    void rest(std::unique_ptr<session_work>& work)
    {
        auto& place = resting_[next_place_++ % resting_.size()];
        if (place) return_work(std::move(*place));
        work->rest_at(place, work);
    }
    /// Scratch for building replies; empty between uses.
    protocol::message_buffer replies;
    std::string cache_key;  ///< Scratch, too.

    /// Each context adds itself. The first is that of the managed cluster.
    std::vector<cluster_context*> clusters;
    /// Returns the cluster of a definition, or null if process_services::open_cluster is due.
    cluster_context* defined_cluster(const std::string& definition) const;
    /// Lets sessions find this cluster. Null makes them call open_cluster again.
    void set_defined_cluster(const std::string& definition, cluster_context* cluster);
    /// The database names that accept no new clients. Null if there are none.
    std::shared_ptr<const std::set<std::string>> disabled_databases;

    /// Starts a session for an accepted socket.
    void adopt(runtime::descriptor socket, std::string peer_host, int peer_port);
    const client_limits& limits() const { return limits_; }
    /// Returns true if proxy_protocol_networks contains this address.
    bool is_load_balancer(std::string_view host) const { return proxy_networks_.contains(host); }
    /// Between these calls, a session holds a client slot without being authenticated.
    void begin_login(std::uint64_t session) { logins_.emplace(session, loop.now()); }
    void end_login(std::uint64_t session) { logins_.erase(session); }
    /// Evicts the oldest such session if it has held its slot for `age`. Returns false otherwise.
    bool make_room(clock::duration age);
    /// Closes a session that has not logged in.
    void evict_login(std::uint64_t session);
    /// A session has ended: it is destroyed at the end of this turn of the loop.
    void retire(std::uint64_t session);
    hosted_session* find(std::uint64_t session);
    /// Raises a session_event, if the session is still there.
    void wake(std::uint64_t session, std::uint32_t event);
    template <class Visit>
    void for_each_session_in(const cluster_context& cluster, Visit visit)
    {
        for (auto& [id, session] : sessions_) {
            if (session->is_in(cluster)) visit(*session);
        }
    }
    template <class Visit>
    void for_each_session(Visit visit) const
    {
        for (const auto& [id, session] : sessions_) visit(std::as_const(*session));
    }
    template <class Visit>
    void for_each_session(Visit visit)
    {
        for (auto& [id, session] : sessions_) visit(*session);
    }

    void publish(settings_ptr new_settings, login_rules_ptr new_login);
    void publish(runtime::tls_contexts new_tls) { tls = std::move(new_tls); }
    /// Tells every session to end at once.
    void end_sessions();
    /// Tells every session to end as soon as it has no open transaction.
    void finish_sessions();
    /// The number of sessions: read by the acceptor of the control thread to choose a worker.
    std::atomic<std::size_t> session_count{0};

private:
    /// More than that are under way only in a rush.
    static constexpr std::size_t spare_work_count_max = 128;

    void apply_settings();
    void return_work(std::unique_ptr<session_work> done);

    std::vector<std::unique_ptr<session_work>> spare_work_;  // the one used last at the end
    std::array<std::unique_ptr<session_work>*, spare_work_count_max> resting_{};
    std::size_t next_place_ = 0;
    std::unordered_map<std::uint64_t, std::unique_ptr<hosted_session>> sessions_;
    std::uint64_t next_id_ = 1;
    client_limits limits_;
    clock::time_point told_of_room_at_{};
    std::map<std::uint64_t, clock::time_point> logins_;  // the oldest first
    config::network_list proxy_networks_;
    std::unordered_map<std::string, cluster_context*> defined_clusters_;
};

}  // namespace pgtorii::core
