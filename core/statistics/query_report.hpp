#pragma once

#include "core/statistics/query_counts.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// Names a row of the query statistics. Immutable, so that any thread may read it.
struct query_identity {
    std::uint64_t fingerprint = 0;
    std::string login_user;  ///< The name under which the client has authenticated.
    std::string user;        ///< The user name on the servers.
    std::string database;
    std::string text;  ///< Normalized from a statement of this user.
};

struct query_row {
    std::shared_ptr<const query_identity> identity;
    query_counts counts;
};

/// Holds the query statistics of one worker, or of all.
struct query_report {
    std::vector<query_row> rows;
    std::uint64_t evictions = 0;
    std::size_t bytes = 0;
    std::size_t bytes_max = 0;
    std::chrono::system_clock::time_point since{};  ///< The start or the last reset.
};

/// Sums the reports of workers by fingerprint, user and database, and sorts the rows by descending
/// total time. `viewer`, a login user and its user on the servers, selects that user's rows.
query_report sum_reports(std::span<const query_report> parts,
                         const std::optional<std::pair<std::string, std::string>>& viewer = {});

}  // namespace pgtorii::core
