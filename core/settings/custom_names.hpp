#pragma once

#include "core/base/session_key.hpp"
#include "routing/sql/statement_facts.hpp"

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// A set of names of custom settings, such as "app.user", that are defined on a server connection
/// or by a session. PostgreSQL keeps such a name until the connection ends, even after RESET or a
/// rollback: current_setting('app.user', true) then returns '' instead of NULL. No I/O; a copy
/// shares the list.
class custom_names {
public:
    /// Adds the names that a statement defines, even if it fails, and returns true if there are
    /// any. A name that the SQL text does not show becomes a marker that is unique to `owner`,
    /// unless the setting is local.
    bool add(const routing::statement_facts& statement, session_key owner);
    bool add(std::span<const routing::assignment> assignments, session_key owner);
    /// Adds a name that code run by `owner` has defined. An empty name stands for an unknown one.
    void add(std::string_view name, session_key owner);
    void add_all(const custom_names& others);
    /// Works like add_all(), but omits the markers for unknown names.
    void add_known(const custom_names& others);
    /// Adds the mark for local names that only a server can compute.
    void add_computed_locally();
    void add_unknown(const custom_names& others);
    /// Handles a failed request. The server may or may not have defined the names that were added
    /// since `before`, except those in `confirmed`. Each uncertain name becomes a marker that
    /// matches no session's names.
    void doubt(const custom_names& before, const custom_names& confirmed);
    /// Returns true if this set is a subset of `others`.
    bool is_subset_of(const custom_names& others) const;
    /// Returns SQL that defines the names of `wanted` that this set lacks, or an empty string.
    std::string statement_for(const custom_names& wanted) const;
    /// Returns the real names, without the markers.
    std::vector<std::string_view> known() const;
    bool is_empty() const { return !names_; }
    /// Copies are compared by pointer.
    bool operator==(const custom_names& other) const
    {
        return names_ == other.names_ || names() == other.names();
    }

private:
    using list = std::vector<std::string>;
    void add(std::string_view name);
    void add(const list& more);
    const list& names() const;

    std::shared_ptr<const list> names_;  // sorted; null if empty
};

/// Returns true if a query cannot observe which custom settings are defined on its connection. With
/// `has_begun`, the query must also leave nothing but settings in its transaction.
bool ignores_custom_names(const routing::query_facts& facts, bool has_begun);

}  // namespace pgtorii::core
