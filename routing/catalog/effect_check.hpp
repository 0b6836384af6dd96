#pragma once

#include "routing/sql/statement_facts.hpp"

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::routing {

/// The counters that one run of queries/effect_check.sql leaves for the next run on the same
/// connection.
struct counter_baseline {
    /// A hash of the pending counters that the next run finds if it follows no write to a catalog.
    std::uint64_t pending = 0;
    /// Hashes of the pending plus the shared counters, by group of catalogs. Zero if unknown.
    std::array<std::uint64_t, 4> totals{};
};

/// The result of queries/effect_check.sql, which runs after code with unknown effects. It shows
/// whether the code has run DDL, created temporary objects or changed how names resolve.
struct effect_check {
    /// The shared statistics of the catalogs of relations, of functions, of the rest of the
    /// database, and of roles. Empty if they are of no use: before PostgreSQL 15, or if `pending`
    /// is complete.
    using counters = std::array<std::string, 4>;
    counters shared;
    /// The scope of this connection's changes that `shared` does not include yet.
    ddl_scope pending = ddl_scope::none;
    bool has_temporary = false;  ///< The session has temporary objects.
    std::vector<std::string> temporary_names;
    std::string signature;  ///< The values of `namespace_settings`.
    /// The settings by which names resolve, in an order in which they can be set. The values are
    /// in the server's encoding, and in the format "escape" of encode().
    std::vector<std::pair<std::string_view, std::string>> namespace_settings;

    bool has_shared_counters = false;  ///< False before PostgreSQL 15.
    bool has_reported = false;         ///< The pending counters were reported since the last check.
    counter_baseline baseline;
    /// True for the groups whose shared counters have only gained what was pending at the last
    /// check.
    std::array<bool, 4> is_unchanged{};

    /// `last` is the connection's last `baseline`. Returns nullopt if the value is malformed.
    static std::optional<effect_check> read(std::string_view value,
                                            const counter_baseline& last = {});
    /// Returns the widest DDL that the connection may have run since the counters were `before`.
    ddl_scope changes_since(const counters& before) const;
};

}  // namespace pgtorii::routing
