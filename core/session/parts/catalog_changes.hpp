#pragma once

#include "routing/sql/statement_facts.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>

namespace pgtorii::core {

/// Records what a transaction has assumed about the catalog, and what it may have changed there.
/// Each `take_` function returns a finding once, to the caller that acts on it.
class catalog_changes {
public:
    /// Identifies the cached catalog facts used to analyze the transaction's writes and function
    /// calls.
    struct dependency {
        std::uint64_t revision = 0;  ///< The oldest catalog revision used, or zero.
        routing::name_mask names = 0;
    };
    bool has_dependency() const { return dependency_.revision != 0; }
    void rely_on_names(routing::name_mask names) { dependency_.names |= names; }
    void rely_on_revision(std::uint64_t revision)
    {
        if (!has_dependency()) dependency_.revision = revision;
    }
    dependency take_dependency() { return std::exchange(dependency_, {}); }

    void add_ddl(routing::ddl_scope scope, routing::name_mask names)
    {
        scope_ = std::max(scope_, scope);
        changed_names_ |= names;
    }
    bool has_ddl() const { return scope_ != routing::ddl_scope::none; }
    routing::ddl_scope scope() const { return scope_; }
    routing::name_mask changed_names() const { return changed_names_; }
    /// Records that the DDL has been published or rolled back.
    void forget_ddl()
    {
        scope_ = routing::ddl_scope::none;
        changed_names_ = 0;
    }

    /// Records that unknown code may have run DDL.
    void note_unknown_change() { has_unknown_change_ = true; }
    bool has_unknown_change() const { return has_unknown_change_; }
    bool take_unknown_change() { return std::exchange(has_unknown_change_, false); }
    bool may_have_changed() const { return has_unknown_change_ || has_ddl(); }

    /// Records that another session has changed code that the transaction relied on.
    void note_concurrent_ddl() { has_concurrent_ddl_ = true; }
    bool take_concurrent_ddl() { return std::exchange(has_concurrent_ddl_, false); }

    /// Records that the transaction may have defined code that names a custom setting.
    void note_setting_names() { has_setting_names_ = true; }
    bool take_setting_names() { return std::exchange(has_setting_names_, false); }

    /// Records that the transaction may have changed the defaults of a role or database.
    void note_new_defaults() { has_new_defaults_ = true; }
    bool take_new_defaults() { return std::exchange(has_new_defaults_, false); }

    bool needs_review() const
    {
        return has_unknown_change_ || has_dependency() || has_setting_names_;
    }

private:
    dependency dependency_;
    routing::name_mask changed_names_ = 0;
    routing::ddl_scope scope_ = routing::ddl_scope::none;
    bool has_unknown_change_ = false;
    bool has_setting_names_ = false;
    bool has_concurrent_ddl_ = false;
    bool has_new_defaults_ = false;
};

}  // namespace pgtorii::core
