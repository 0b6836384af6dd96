#pragma once

#include "core/base/session_key.hpp"
#include "routing/sql/statement_facts.hpp"

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Names of settings of users' own ("app.user") that a server has heard, or a session has told to
/// any. PostgreSQL keeps a name until its connection ends, whatever becomes of the value: then
/// current_setting('app.user', true) is '' and no more NULL. Pure, and one pointer.
class custom_names {
public:
    /// What a statement tells to its server, even if it fails. A name that its text doesn't show is
    /// `teller`'s alone, unless the setting is local. Whether it tells any.
    bool add(const routing::statement_facts& told, session_key teller);
    bool add(std::span<const routing::assignment> assignments, session_key teller);
    /// One that `teller`'s code has told; empty: not known which.
    void add(std::string_view name, session_key teller);
    void add_all(const custom_names& others);
    /// The same without names that no text has shown.
    void add_known(const custom_names& others);
    /// Adds the mark for local names that only a server can compute.
    void add_computed_locally();
    void add_unknown(const custom_names& others);
    /// A unit has failed: of what was told since `before`, nobody knows whether the server has
    /// heard it, but for what is in `confirmed`. Such a name is foreign to everybody, and known to
    /// none.
    void doubt(const custom_names& before, const custom_names& confirmed);
    /// Whether all of them are among `others`.
    bool are_within(const custom_names& others) const;
    /// Makes a server hear of those that it lacks of `wanted`; empty: there are none.
    std::string statement_for(const custom_names& wanted) const;
    /// Returns the names that SQL can ask for.
    std::vector<std::string_view> known() const;
    bool is_empty() const { return !names_; }
    /// Quick for copies.
    bool operator==(const custom_names& other) const
    {
        return names_ == other.names_ || names() == other.names();
    }

private:
    using list = std::vector<std::string>;
    void add(std::string_view name);
    void add(const list& more);
    const list& names() const;

    std::shared_ptr<const list> names_;  // in order; null: none
};

/// Whether a text can't show if its server has heard a name, but by asking for one as SHOW does.
/// `has_begun`: nor may it leave anything in its transaction but settings.
bool is_blind_to_custom_names(const routing::query_facts& facts, bool has_begun);

}  // namespace pgtorii::core
