#pragma once

#include "core/links/replayed_state.hpp"
#include "core/settings/shared_settings.hpp"
#include "routing/rules/session_tracker.hpp"
#include "routing/sql/statement_facts.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core {

/// The temporary objects of a session, which the catalog cache does not see. A name stays after its
/// object is gone.
class temporary_tables {
public:
    enum class kind : std::uint8_t {
        none,
        plain,    ///< A table that runs no code when it is used.
        unknown,  ///< It may be a view, a table with a trigger, or the like.
    };

    /// Records that the session has no temporary object.
    void reset() { names_ = std::make_unique<std::map<std::string, kind, std::less<>>>(); }
    /// Records that the session's temporary objects are unknown.
    void forget() { names_.reset(); }
    bool are_listed() const { return names_ != nullptr; }

    /// Records temporary objects. Never turns an unknown object into a plain table, because the
    /// statement may fail.
    void add(std::span<const std::string> names, kind new_kind)
    {
        constexpr std::size_t name_count_max = 256;
        for (const auto& each : names) {
            if (names_ && names_->size() > name_count_max) forget();
            if (!names_) return;
            auto& known =
                (*names_)[std::string{new_kind == kind::unknown ? ascii_or_empty(each) : each}];
            if (known != kind::unknown) known = new_kind;
        }
    }

    kind kind_of(std::string_view name) const
    {
        if (!names_ || (ascii_or_empty(name).empty() && names_->contains(""))) return kind::unknown;
        const auto found = names_->find(name);
        return found == names_->end() ? kind::none : found->second;
    }

private:
    /// The empty name stands for all names beyond ASCII, whose bytes depend on the encoding.
    static std::string_view ascii_or_empty(std::string_view name)
    {
        for (const char each : name) {
            if (static_cast<unsigned char>(each) >= 0x80) return {};
        }
        return name;
    }

    std::unique_ptr<std::map<std::string, kind, std::less<>>> names_;
};

/// Holds what pgtorii knows of a session's state.
struct session_record : replayable_state {
    temporary_tables temporary;  ///< Only their names; they cannot be replayed.
    routing::session_tracker tracker;
    /// Holds the last unnamed statement, and the rules by which it was parsed.
    struct unnamed_statement {
        prepared_ptr made;
        rules_ptr rules;
    };
    std::unique_ptr<unnamed_statement> last_unnamed;  ///< Null before the first one.
};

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

/// Recognizes a restore or a migration. A series begins after 8 transactions with DDL, and
/// continues while about one transaction in 32 has DDL.
class ddl_series {
public:
    void note_ddl() { score_ = std::min(score_ + ddl_weight, 2 * threshold); }
    void note_other_transaction()
    {
        if (score_ > 0) --score_;
    }
    bool is_under_way() const { return score_ >= threshold; }

private:
    static constexpr int ddl_weight = 32;
    static constexpr int threshold = 8 * ddl_weight;
    int score_ = 0;
};

/// Records the possible effects of a session's statements until a server has confirmed or excluded
/// them. What they may have left on one connection is in connection_residue.
class pending_effects {
public:
    // These functions record what statements may have done.
    void note_unknown_state() { may_have_unknown_state_ = true; }
    void note_search_path_change() { search_path_may_differ_ = true; }
    void note_unconfirmed_names() { has_unconfirmed_names_ = true; }
    void note_unchecked_code() { has_unchecked_code_ = true; }
    void note_unknown_code_on_primary() { commit_may_run_code_ = true; }
    /// A server may have parsed a shared prepared statement under an unrecorded setting, such as
    /// TimeZone.
    void note_private_plans() { has_private_plans_ = true; }
    /// Returns true if the session had no temporary object before.
    bool note_temporary_object() { return !std::exchange(may_have_temporary_, true); }

    // These functions record that a possible effect has been confirmed or ruled out.
    /// Records that no connection has unrecorded session state, so the recorded settings are
    /// complete.
    void confirm_state() { may_have_unknown_state_ = search_path_may_differ_ = false; }
    /// A server has reported search_path and the role. Returns true if they were uncertain.
    bool confirm_search_path() { return std::exchange(search_path_may_differ_, false); }
    void confirm_names() { has_unconfirmed_names_ = false; }
    void confirm_code() { has_unchecked_code_ = false; }
    void confirm_temporary(bool exist) { may_have_temporary_ = exist; }
    void note_discard_all() { search_path_may_differ_ = may_have_temporary_ = false; }
    void end_transaction() { commit_may_run_code_ = false; }
    /// Returns true, once, if other sessions must not reuse the cached plans of the connections
    /// that are being released.
    bool take_private_plans() { return std::exchange(has_private_plans_, false); }

    /// Returns true if user code may have left unrecorded state on one of the session's
    /// connections.
    bool may_have_unknown_state() const { return may_have_unknown_state_; }
    /// Returns true if search_path or the role may differ from the record of settings.
    bool search_path_may_differ() const { return search_path_may_differ_; }
    /// Returns true if a server must still be asked which custom settings or roles the session has
    /// set.
    bool has_unconfirmed_names() const { return has_unconfirmed_names_; }
    /// Returns true if DISCARD ALL has ended the pin for user code before a state check.
    bool has_unchecked_code() const { return has_unchecked_code_; }
    /// Returns true if deferred triggers or cursors WITH HOLD may run unknown code.
    bool commit_may_run_code() const { return commit_may_run_code_; }
    /// Returns true if temporary objects may hide permanent ones of the same name.
    bool may_have_temporary() const { return may_have_temporary_; }
    /// Returns true if the catalog cache may not describe the session's next statement.
    bool facts_may_be_stale() const
    {
        return catalog.has_unknown_change() || search_path_may_differ_;
    }
    /// Returns true if the end of the transaction must check for catalog changes or unknown session
    /// state.
    bool need_review() const
    {
        return catalog.needs_review() || search_path_may_differ_ || commit_may_run_code_;
    }

    [[no_unique_address]] catalog_changes catalog;
    core::ddl_series ddl_series;

private:
    bool may_have_unknown_state_ = false;
    bool search_path_may_differ_ = false;
    bool has_unconfirmed_names_ = false;
    bool has_unchecked_code_ = false;
    bool commit_may_run_code_ = false;
    bool has_private_plans_ = false;
    bool may_have_temporary_ = false;
};

}  // namespace pgtorii::core
