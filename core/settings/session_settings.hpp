#pragma once

#include "core/settings/keepalive_interval.hpp"
#include "core/settings/lexical_settings.hpp"
#include "core/settings/settings_check.hpp"
#include "routing/catalog/catalog_namespace.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// What a session has set up with SET and its like, as a record that any server can be brought to
/// (DESIGN: session state is data). Fed with the statements that a server has accepted, never with
/// what was only sent. Pure.
///
/// A setting made inside a transaction counts when that transaction commits; until then only the
/// primary has it. Where the record can't be sure (too many settings or savepoints, texts too long
/// to keep), `is_certain` turns false until the next DISCARD ALL, and the session's statements stay
/// on the server that knows.
class session_settings {
public:
    /// A server has completed this statement. `text`: the statement as sent. `in_transaction`:
    /// inside an explicit one. `read_under`: text_settings_now() when the server received the text;
    /// nullopt if they have not changed since.
    void completed(const routing::statement_facts& facts, std::string_view text,
                   bool in_transaction, const std::optional<settings_by_name_ptr>& read_under = {});
    /// A server has completed this call of set_config().
    void assigned(const routing::assignment& made,
                  const std::optional<settings_by_name_ptr>& read_under = {});
    void committed()
    {
        if (record_ || is_overfull_ || has_savepoint_ || change_count_ != 0) apply_uncommitted();
    }
    void rolled_back();

    /// Grows with every change; a link that was brought to this version has all of it. Zero: as at
    /// start-up.
    std::uint64_t version() const { return version_; }
    bool has_uncommitted() const { return record_ && record_has_uncommitted(); }
    /// Returns how the transaction has last changed a parameter that ParameterStatus names.
    routing::setting_change uncommitted_change_of(std::string_view parameter) const;
    /// Changes of the present transaction, SET LOCAL too: what a reader that joins it must be
    /// brought to, in order. `from`: so many were made before.
    std::size_t transaction_change_count() const { return change_count_; }
    std::vector<std::string> transaction_statements(std::size_t from,
                                                    bool has_savepoints = false) const;
    /// Makes a completed SAVEPOINT, RELEASE or ROLLBACK TO one of those changes. Returns false if
    /// it cannot be kept; a standby can then no longer follow the transaction.
    bool keep_savepoint_command(std::string_view sql);
    /// Returns true if one of them may affect how the server parses the next.
    bool transaction_changes_parsing() const;
    /// Returns true if the record will hold this SET, and the others of its statement.
    bool can_record(std::string_view sql) const;
    /// Returns the interval that suits all idle timeouts that the session has ever set.
    keepalive_interval keepalive() const { return keepalive_; }
    bool has_savepoint() const { return has_savepoint_; }
    bool is_certain() const { return is_certain_ && !is_overfull_; }
    bool is_certain_after_rollback() const { return is_certain_; }
    /// What a link that stands at `version` lacks, in order; to be run as simple queries. Only for
    /// a record that `is_in_order`.
    std::vector<std::string> statements_after(std::uint64_t version) const;
    /// Each setting may be made again where the ones before it lead: under the search_path, the
    /// lexical settings and the user under which the client has made it. Else only link_settings()
    /// tells the way.
    bool is_in_order();
    /// Servers refuse this statement of link_settings(). What it sets, or what is set where it
    /// leads to, is at its default from now on: returns the names. None if it makes the session who
    /// it is: the record keeps that.
    std::vector<std::string> give_up(std::string_view sql);
    /// The session has lost who it was (the role is gone), and is about to be somebody else.
    void forget_identity();
    /// Returns true if the role or the session user has been set since the last bind_role().
    bool has_role_by_name() const;
    /// Makes "role" or "session_authorization" refer to this OID, which is empty for NONE.
    void bind_role(const std::string& name, std::string_view oid);
    /// Code has made this setting on one of the session's servers, outside of a transaction.
    void adopt(const found_setting& found);

    /// What a link has that was brought to a record, apart from the session: setting and statement,
    /// in the order in which they are to be made. A name stands there more than once if the setting
    /// was changed after another one had been made under it. Null: as after its start-up. The
    /// record must be certain and without uncommitted changes.
    using setting = setting_statement;
    using link_settings_ptr = std::shared_ptr<const std::vector<setting>>;
    const link_settings_ptr& link_settings();
    template <class Settings>
    static bool are_equal(const std::shared_ptr<const Settings>& one,
                          const std::shared_ptr<const Settings>& other)
    {
        return one == other || (one && other && *one == *other);
    }
    /// These and one that no record has, so that the way from there begins with a reset.
    static link_settings_ptr with_unknown(const link_settings_ptr& known);
    static bool is_only_unknown(const link_settings_ptr& known);
    /// What brings a link from one of them to another, in order; empty when they are equal.
    static std::vector<std::string> statements_between(const link_settings_ptr& from,
                                                       const link_settings_ptr& to);
    /// Returns true if transactions are certain to have the same defaults under both.
    static bool have_same_characteristics(const link_settings_ptr& one,
                                          const link_settings_ptr& other);

    using omitted_setting = std::optional<std::string_view>;
    /// The part of the record by which names in SQL resolve (search_path, role, session user, the
    /// encoding of the names), in order: a fresh link that runs these finds what the session finds.
    /// With what the present transaction has set. The record must be certain. The statements for
    /// the setting `omitted` are left out.
    std::vector<std::string> namespace_statements(omitted_setting omitted = {}) const;
    /// The same by the committed record alone, whatever code has changed.
    std::vector<std::string> recorded_namespace(omitted_setting omitted = {}) const;
    /// Code has changed these on the primary, or may have, and the server has told how they are: it
    /// takes the place of the record in namespace_statements(). Empty: the record is right again.
    void observe_namespace(std::vector<std::string> statements);
    /// The worker's object for this namespace, kept here so that a query needn't look for it; null
    /// after a change of it.
    const routing::catalog_namespace_ptr& known_namespace() const { return namespace_; }
    void remember_namespace(routing::catalog_namespace_ptr known) { namespace_ = std::move(known); }

    /// The settings by which a server reads a statement's text when it parses it
    /// (DateStyle in '1/2/2020'::date, ...), name and statement; null: all as at start-up. Equal
    /// settings may be different objects.
    using text_settings = settings_by_name;
    using text_settings_ptr = settings_by_name_ptr;
    const text_settings_ptr& text_settings_now();
    /// The same in a failed transaction, where the server has already undone the changes since the
    /// last savepoint.
    text_settings_ptr text_settings_after_error() const;
    /// The statement that has set it; empty: as at start-up.
    std::string search_path_now() const
    {
        return record_ ? statement_now("search_path").sql : std::string{};
    }
    std::string role_now() const { return statement_now("role").sql; }
    /// What brings a link from one state of them to another: for good, or until the end of the
    /// transaction, when they show again what was set for longer.
    enum class reach : std::uint8_t { session, transaction };
    static std::vector<std::string> statements_between(const text_settings_ptr& from,
                                                       const text_settings_ptr& to,
                                                       reach until = reach::session);

private:
    /// Where a setting was accepted: the statements that had led there; empty: as at start-up.
    struct origin {
        recorded_statement session_user{};
        recorded_statement role{};
        recorded_statement search_path{};
        bool operator==(const origin&) const = default;
    };
    using origin_ptr = std::shared_ptr<const origin>;
    struct entry {
        std::uint64_t version;
        recorded_statement statement;
        bool is_reset;          // to what a fresh link has
        origin_ptr from;        // null: it may be made anywhere
        bool is_bound = false;  // see bind_role()
    };
    struct change {
        routing::setting_change kind;
        std::string name;
        recorded_statement statement;
        origin_ptr from;
        std::size_t number = 0;  // in its transaction
        std::size_t times = 1;   // of a savepoint that was set again at once
        bool is_call = false;    // of set_config(), and may share a SELECT with others
    };
    struct record {
        std::map<std::string, entry> entries;  // by setting
        /// In order. A change of kind `none` marks a savepoint; those in front of all settings have
        /// no mark.
        std::vector<change> uncommitted;
        std::vector<setting> observed;  // with what was set since
        std::vector<std::pair<std::size_t, std::string>> savepoint_commands;  // with their numbers
    };
    const record& kept() const;
    bool record_has_uncommitted() const;
    recorded_statement statement_now(const std::string& name) const;
    origin_ptr origin_of(std::string_view name) const;
    class replay_script;
    text_settings_ptr text_settings_after(std::size_t change_count) const;
    lexical_state committed_lexical_state() const;
    static void follow(lexical_state& state, const change& what);
    record& changeable();
    static bool moves_names(const change& what);
    void follow_observed(const change& what);
    void note_change(routing::setting_change kind, const std::string& name,
                     std::optional<std::string_view> text, std::string_view style,
                     bool in_transaction, const std::optional<settings_by_name_ptr>& read_under);
    void note_savepoint(const std::string& name);
    void note_uncommitted(change&& made);
    void forget_earlier(const change& made);
    void apply(const change& what);
    void apply_uncommitted();
    void end_transaction();
    void leave_savepoint(const std::string& name, bool keeps_changes);

    static constexpr std::size_t entry_count_max = 500;
    static constexpr std::size_t text_bytes_max = 8192;

    std::unique_ptr<record> record_;  // null: nothing was ever set
    std::uint64_t version_ = 0;
    std::uint64_t discarded_at_ =
        0;  // the version of the last DISCARD ALL: links before it need one too
    std::uint64_t link_settings_version_ = 0;
    std::size_t change_count_ = 0;  // in this transaction
    routing::catalog_namespace_ptr namespace_;
    link_settings_ptr link_settings_;
    text_settings_ptr text_settings_;
    bool is_certain_ = true;
    bool is_overfull_ = false;   // more was set in this transaction than is kept
    bool has_lost_any_ = false;  // ... and some of that lasts
    bool has_savepoint_ = false;
    bool is_in_order_ = true;  // as of link_settings_version_
    bool text_settings_are_known_ = true;
    keepalive_interval keepalive_;
};

}  // namespace pgtorii::core
