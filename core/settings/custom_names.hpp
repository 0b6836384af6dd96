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
    /// any. A name that the SQL text does not show becomes a placeholder that is unique to `owner`,
    /// unless the setting is local.
    bool add(const routing::statement_facts& statement, session_key owner);
    bool add(std::span<const routing::assignment> assignments, session_key owner);
    /// Adds a name that code run by `owner` has defined. An empty name stands for an unknown one.
    void add(std::string_view name, session_key owner);
    void add_all(const custom_names& others);
    /// Adds the real names of `others`, without the placeholders for unknown names.
    void add_known(const custom_names& others);
    /// Adds the placeholder for transaction-local settings whose names only a server can compute.
    void add_computed_locally();
    /// Adds only the placeholders of `others`.
    void add_unknown(const custom_names& others);
    /// Handles a failed request. The server may or may not have defined the names that were added
    /// since `before`, except those in `confirmed`. Each uncertain name becomes a placeholder that
    /// matches no session's names.
    void doubt(const custom_names& before, const custom_names& confirmed);
    /// Returns true if this set is a subset of `others`.
    bool is_subset_of(const custom_names& others) const;
    /// Returns SQL that defines the names of `wanted` that this set lacks, or an empty string.
    std::string statement_for(const custom_names& wanted) const;
    /// Returns the real names, without the placeholders.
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

/// Returns true if a query cannot observe which custom settings are defined on its connection.
/// Inside a transaction (`has_begun`), the query must also leave nothing but settings behind.
bool ignores_custom_names(const routing::query_facts& facts, bool has_begun);

}  // namespace pgtorii::core
