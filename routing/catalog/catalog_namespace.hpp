#pragma once

#include "core/base/clock.hpp"

#include <atomic>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::routing {

/// The settings by which a session's names resolve: database, user, role, search_path and encoding.

struct catalog_namespace {
    std::string key;  ///< Identifies these settings in the catalog cache.
    /// The statements that apply these settings to a new connection of the session's pool, in
    /// order.
    std::vector<std::string> statements;
    /// The same settings without SET ROLE, or null if there is none. Only its key and statements
    /// are used.
    std::unique_ptr<const catalog_namespace> without_role;
    /// A hash of these settings as a server reported them at the last lookup. Only the owning
    /// worker uses it.
    std::size_t signature = 0;
    // The backoff after failed lookups. Any thread.
    std::atomic<clock::time_point> retry_at{};
    std::atomic<unsigned> failure_count{0};
};
using catalog_namespace_ptr = std::shared_ptr<catalog_namespace>;

}  // namespace pgtorii::routing
