#pragma once

#include "core/cluster/cluster.hpp"
#include "core/cluster/database_operations.hpp"
#include "core/cluster/defined_cluster.hpp"

#include <map>
#include <memory>
#include <set>
#include <string>

namespace pgtorii::core {

/// All clusters of the process: the managed one, and one for each database_definition that a client
/// has used. Control thread only, unless a function is marked otherwise.
///
/// A defined cluster stays until the process ends, because sessions refer to it. A definition that
/// is removed and added again gets the same one.
class cluster_set final : public database_operations {
public:
    /// The references outlive this object.
    cluster_set(const cluster::process_parts& process, cluster_status& status,
                const settings_ptr& settings, const login_rules_ptr& login,
                const runtime::tls_contexts& tls, bool discards_status);

    cluster& managed() { return managed_; }
    /// See process_services::open_cluster. Any thread.
    void open(std::string definition, std::function<void()> done);

    /// Applies the process's new configuration, but not yet to the defined clusters.
    void reconfigure();
    /// Does that, and returns when it has been posted to the workers.
    runtime::awaitable<> update_defined();
    void sweep(clock::time_point now);
    /// While the result lives, a resume releases no session. A reload holds it, because a resume
    /// that follows its signal is meant for the new servers.
    [[nodiscard]] std::shared_ptr<void> defer_resumes();
    /// Ends the pauses of the managed cluster for good, also that of all names.
    void resume_managed();
    runtime::awaitable<> stop_monitoring();
    /// Call it when the workers have stopped, and their sessions are destroyed.
    void destroy_contexts();

    void pause(const std::string& name) override { set_paused(name, true); }
    void resume(const std::string& name) override { set_paused(name, false); }
    bool is_paused(const std::string& name) const override;
    const std::set<std::string>& paused_names() const override { return paused_; }
    runtime::awaitable<bool> wait_until_unused(std::string name,
                                               std::function<bool()> is_wanted) override;
    void reconnect(const std::string& name) override;
    void end_sessions(const std::string& name) override;
    void set_disabled(const std::string& name, bool is_disabled) override;
    const std::set<std::string>& disabled_names() const override { return disabled_; }
    runtime::awaitable<std::optional<census>> list_sessions() override;
    std::vector<pool_load> defined_pool_loads() const override;
    wait_counts count_waits() const override;
    std::vector<ha::resolved_host> defined_hosts() const override;

private:
    /// What a paused name leads to, or has led to during its pause. A reload that points the name
    /// elsewhere must not release the sessions that still belong to the old target.
    struct paused_target {
        std::string name;
        bool is_defined = false;
        std::string target;  // a definition, or a database of the managed cluster
        auto operator<=>(const paused_target&) const = default;
    };

    /// Returns the name of the pools that serve a client's database name.
    std::string pool_name_of(const std::string& name) const;
    /// Returns the pools that serve that name, or all for an empty one.
    std::vector<cluster_pools*> pools_of(const std::string& name);
    void set_paused(const std::string& name, bool is_paused);
    void publish_paused();
    bool close_unused(const std::string& name);
    paused_databases paused_for(const std::string& definition) const;
    void leave_database(const std::vector<config::server_host>& hosts, const std::string& database);
    bool is_managed(const ha::socket_address& address) const;

    cluster managed_;
    const defined_cluster::process_parts process_;
    login_rules_ptr login_;  // until reconfigure()
    std::map<std::string, std::unique_ptr<defined_cluster>> defined_;
    std::set<std::string> paused_;  // as the administrator has named them
    std::set<paused_target> paused_targets_;
    std::set<std::string> disabled_;
    int deferral_count_ = 0;
    bool pauses_managed_ = true;
    bool is_stopped_ = false;
};

}  // namespace pgtorii::core
