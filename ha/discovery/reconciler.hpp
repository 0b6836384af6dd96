#pragma once

#include "core/base/clock.hpp"
#include "ha/discovery/discovery_answer.hpp"
#include "ha/view/cluster_config.hpp"

#include <functional>
#include <map>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Turns the server lists of a source into nodes. A node is a host and port, and keeps its ID until
/// it is removed. The `now` arguments must not decrease.
class reconciler {
public:
    using node_predicate = std::function<bool(int node)>;

    /// A node is drained when this many server lists in a row, one period apart, have lacked it.
    static constexpr int miss_count_min = 3;

    /// Returns the nodes that conflict with `next`: it has another source, or a backend with their
    /// ID or their address. A backend with both takes the node over instead.
    std::vector<int> displaced_by(const config::settings& next) const;
    /// Drops the nodes that the settings displace or take over.
    void configure(const config::settings& settings);

    /// Adds the new servers. Returns why the answer was rejected, or applied only in part.
    std::string on_answer(const discovery_answer& answer, clock::time_point now);
    /// Drains the missing nodes, except those that `must_stay`. A later call removes them when they
    /// are no longer used, or after recovery_timeout.
    void retire(const node_predicate& must_stay, const node_predicate& is_used,
                clock::time_point now);

    /// Returns the nodes in ID order.
    std::vector<discovered_node> nodes() const;
    /// Returns the ID of the server, or -1 if it is not a discovered node.
    int id_of(const listed_server& server) const;

private:
    struct entry {
        discovered_node node;
        /// The number of consecutive server lists that have lacked the node.
        int miss_count = 0;
        clock::time_point missed_at{};
        clock::time_point drain_end{};
    };

    int free_id() const;

    config::discovery_source source_ = config::discovery_source::off;
    std::vector<config::backend> backends_;
    clock::duration period_{};
    clock::duration drain_timeout_{};
    std::map<int, entry> entries_;
};

}  // namespace pgtorii::ha
