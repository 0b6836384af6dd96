#pragma once

#include "core/links/link_pool.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/statistics/census.hpp"
#include "ha/view/cluster_view.hpp"

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace pgtorii::core {

struct wait_counts {
    std::size_t waiting_sessions = 0;
    std::uint64_t failed_checkouts = 0;  ///< Since the start.
};

/// The operations of the console on databases, in whichever cluster they are. Control thread only.
///
/// `name` is a database name as clients give it, and an empty one stands for all. In the managed
/// cluster, an alias stands for its database, including the other aliases.
class database_operations {
public:
    virtual ~database_operations() = default;

    /// Holds back new transactions until resume().
    virtual void pause(const std::string& name) = 0;
    virtual void resume(const std::string& name) = 0;
    /// Returns true if pause() was called for this name. A pause of all does not count for one.
    virtual bool is_paused(const std::string& name) const = 0;
    /// Returns the names that pause() was called for.
    virtual const std::set<std::string>& paused_names() const = 0;
    /// Waits until a paused database has no server connection; in session pooling, until its
    /// clients have left. Returns false if it is resumed first or `is_wanted` returns false.
    virtual runtime::awaitable<bool> wait_until_unused(std::string name,
                                                       std::function<bool()> is_wanted) = 0;
    /// Closes the present server connections as soon as they are idle.
    virtual void reconnect(const std::string& name) = 0;
    virtual void end_sessions(const std::string& name) = 0;
    /// A disabled name accepts no new clients. It is neither empty, nor taken for an alias.
    virtual void set_disabled(const std::string& name, bool is_disabled) = 0;
    virtual const std::set<std::string>& disabled_names() const = 0;

    /// Lists the sessions and server connections of all clusters. Returns nullopt if a worker does
    /// not answer within ten seconds.
    virtual runtime::awaitable<std::optional<census>> list_sessions() = 0;
    /// Lists the pools of defined names that have server connections or waiting clients.
    virtual std::vector<pool_load> defined_pool_loads() const = 0;
    /// Counts the sessions that wait, and the failed checkouts, in all clusters.
    virtual wait_counts count_waits() const = 0;
    /// Lists the hosts of the defined names that clients have used, with their last addresses.
    virtual std::vector<ha::resolved_host> defined_hosts() const = 0;
};

}  // namespace pgtorii::core
