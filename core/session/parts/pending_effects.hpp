#pragma once

#include "core/session/parts/catalog_changes.hpp"
#include "core/session/parts/ddl_series.hpp"

#include <cstdint>
#include <optional>
#include <utility>

namespace pgtorii::core {

/// Records the possible effects of a session's statements until a server has confirmed or excluded
/// them. What they may have left on one connection is in connection_residue.
class pending_effects {
public:
    // These functions record what statements may have done.
    void note_unknown_state() { may_have_unknown_state_ = true; }
    void note_search_path_change() { search_path_may_differ_ = true; }
    void note_unconfirmed_names() { has_unconfirmed_names_ = true; }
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
    bool commit_may_run_code_ = false;
    bool has_private_plans_ = false;
    bool may_have_temporary_ = false;
};

}  // namespace pgtorii::core
