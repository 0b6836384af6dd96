#pragma once

#include "config/parameters/address_lists.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/view/cluster_view.hpp"

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::core {

/// Keeps the addresses of the other instances. Each name is resolved on its own, periodically and
/// on request. A failed lookup keeps the last addresses. Control thread only.
class peer_directory {
public:
    struct entry {
        config::peer_host host;
        runtime::timer pause;
        std::vector<ha::socket_address> addresses{};
        clock::time_point as_of{};  ///< When the last finished lookup began.
        bool has_failed = false;
    };
    using entry_ptr = std::shared_ptr<entry>;

    peer_directory(runtime::task_group& tasks, std::function<void()> on_lookup);

    void set_hosts(const std::vector<config::peer_host>& hosts);
    const std::vector<entry_ptr>& entries() const { return entries_; }
    /// Resolves the names that are older than `since` again, as soon as the rate limit allows.
    void refresh(clock::time_point since);

private:
    runtime::awaitable<> keep_resolving(entry_ptr name);

    runtime::task_group& tasks_;
    std::function<void()> on_lookup_;
    std::vector<entry_ptr> entries_;
    clock::time_point wanted_since_{};  // names resolved before this time are resolved again
};

}  // namespace pgtorii::core
