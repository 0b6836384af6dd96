#pragma once

#include "routing/rules/decision.hpp"
#include "routing/rules/written_tables.hpp"
#include "routing/sql/statement_facts.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::routing {

class rules;

/// What is known of a single statement besides its text.
struct statement_context {
    const catalog_facts* catalog = nullptr;  ///< Null: the catalog has not been asked.
    /// Of EXECUTE: the facts of the text that made the statement (a PREPARE or a Parse); null: not
    /// known.
    const query_facts* prepared = nullptr;
    /// It goes to a standby, which lets nothing be written: whatever it calls is no write.
    bool is_on_standby = false;
};

/// The characteristics of a transaction, as far as its BEGIN and SET TRANSACTION have told.
struct transaction_modes {
    isolation level = isolation::unspecified;
    bool is_uncommitted = false;  ///< The level is READ UNCOMMITTED.
    bool is_read_only = false;
    bool is_read_write = false;
    bool is_deferrable = false;
    bool is_not_deferrable = false;
    bool has_snapshot = false;  ///< SET TRANSACTION SNAPSHOT: no other one is like it.

    void change(const statement_facts& facts);
    /// The BEGIN that makes another one like it. A standby lets none be READ WRITE.
    std::string begin_statement(bool is_on_standby) const;
};

/// What routing must remember of a session: how its transaction stands, what was written in it,
/// what keeps its reads on the primary. Fed in the order of the protocol with what is sent to
/// servers, and with what they answer. Requests that a standby runs as a reader of the transaction
/// are told of like all others; its status is that of the transaction (T or E). Pure, and small
/// enough to be a member of each session.
///
/// A request is what ends with one ReadyForQuery: a Query, or extended messages up to their Sync.
/// Calls of one request: sent() for each text when it is sent (of an extended request: for each
/// Execute), then completed() for each statement that the server has completed, failed() for an
/// ErrorResponse, then ready(). What is answered locally is no request.
class session_tracker {
public:
    /// A text is about to be sent.
    void sent(const query_facts& facts, const rules& rules, const statement_context& known = {});
    /// The same of a text for which is_plain_read() holds.
    void sent_plain_read(bool is_on_standby = false)
    {
        begin_request();
        ++request_.statements;
        note_snapshot(is_on_standby);
    }
    /// A server takes a snapshot. The first decides where a REPEATABLE READ transaction runs.
    void note_snapshot(bool is_on_standby)
    {
        if (isolation_ != isolation::repeatable_read || has_standby_snapshot_) return;
        if (is_on_standby)
            has_standby_snapshot_ = true;
        else
            unshare(reason::snapshot_on_primary);
    }
    bool has_standby_snapshot() const { return has_standby_snapshot_; }
    /// The transaction's first query has returned nothing on its standby, and runs again.
    void forget_standby_snapshot() { has_standby_snapshot_ = false; }
    /// So is something that has no text: a FunctionCall, an Execute of a statement that is not
    /// known. A write of everything.
    void sent_unknown();
    /// The last statement counts as a read, but runs code that may write.
    void note_hidden_write() { request_.may_commit |= !request_.is_open; }
    /// A server has completed a statement with this command tag (empty for EmptyQueryResponse); of
    /// COMMIT the tag "ROLLBACK" means that it failed. Only needed when has_session_effects().
    void completed(const statement_facts& facts, std::string_view tag);
    /// A server has answered with an ErrorResponse: what the request did outside of a transaction
    /// is undone.
    void failed() { request_.has_failed = true; }
    /// ReadyForQuery with its status: I, T or E.
    void ready(char status);
    /// The server that has the transaction is lost, and with it the transaction.
    void lost_transaction();
    /// A BEGIN with these modes has reached no server.
    void begin_failed(const transaction_modes& modes)
    {
        lost_transaction();
        modes_ = modes;
    }
    /// A failed transaction with modes() stands in for the lost one. AND CHAIN passes them on.
    void replaced_transaction()
    {
        ready('E');
        isolation_ = modes_.level;
    }
    /// Between these two, a transaction that has only begun counts as not begun.
    void suspend_transaction() { status_ = 'I'; }
    void resume_transaction() { status_ = 'T'; }

    /// What decide() needs to know, as far as the session's history tells. The caller adds what it
    /// alone knows: the catalog's answer, the prepared statement, the node, the time, and whether
    /// the session is bound to its server for other reasons. `written` looks into this object.
    session_traits traits() const;

    char status() const { return status_; }
    /// Those of the transaction that is open.
    const transaction_modes& modes() const { return modes_; }
    /// What keeps reads on the primary. A state check can end those before `custom_setting`.
    enum class pin_cause : std::uint8_t {
        none,
        unknown_effects,
        code,
        prepared_statement,
        set_config,
        temporary_tables,
        custom_setting,
        library,
        unanalyzed
    };
    bool is_pinned() const { return pin_ != pin_cause::none; }
    /// Returns the cause in the words of SHOW POOL_PINS, or null.
    const char* pinned_by() const;
    /// Returns true if a state check would not end the pin.
    bool is_pinned_for_certain() const
    {
        return pin_ >= pin_cause::custom_setting ||
               (pin_ > pin_cause::unknown_effects && !is_pin_in_doubt_);
    }
    bool has_known_state() const { return pin_ > pin_cause::unknown_effects; }
    void pin(pin_cause why = pin_cause::unanalyzed) { pin_ = std::max(pin_, why); }
    /// A statement may have removed the state, or may not have left it.
    void doubt_pin() { is_pin_in_doubt_ = true; }
    /// A state check has found state that only the primary has.
    void confirm_pin(pin_cause why)
    {
        if (pin_ == pin_cause::temporary_tables) pin_ = why;
        pin(why);
        is_pin_in_doubt_ = false;
    }
    /// The server says that there is none (any more).
    void unpin()
    {
        pin_ = pin_cause::none;
        is_pin_in_doubt_ = false;
    }
    /// No standby may join the transaction that is open.
    void keep_transaction() { unshare(reason::transaction_not_shared); }
    /// Returns true once a statement has counted as a write, as a SET on the primary does.
    bool has_session_written() const { return session_written_; }
    bool is_shareable() const { return is_shareable_; }
    /// Returns true once the transaction has sent a SAVEPOINT.
    bool has_savepoint() const { return has_savepoint_; }
    bool is_repeatable_read() const { return isolation_ == isolation::repeatable_read; }
    /// Returns true if the transaction is READ ONLY, and a setting or savepoint has counted as a
    /// write.
    bool is_read_only_with_state() const { return is_read_only_ && is_written_ && has_only_set_; }

    // The request at work, or the last one when the next has not begun.
    bool request_writes() const { return request_.writes; }  ///< Something counted as a write.
    bool request_is_running() const { return !request_.is_over; }
    bool request_is_read() const { return request_.is_read; }  ///< All proven to change nothing.
    /// Something that was sent may have been committed: COMMIT, a write outside of a transaction.
    bool request_may_commit() const { return !request_.is_over && request_.may_commit; }
    /// A transaction is open behind all that was sent, unless something has failed.
    bool request_is_open() const { return request_.is_over ? status_ != 'I' : request_.is_open; }
    /// Returns true if the end of a transaction has been sent, but its ReadyForQuery has not come.
    bool request_ends_transaction() const { return !request_.is_over && request_.has_sent_end; }
    bool request_is_single() const { return request_.statements == 1; }
    /// The schema may have changed, by the request or by the transaction that it has ended: what
    /// the catalog said of the database holds no longer.
    bool request_changes_schema() const { return request_.changes_schema || ended_ddl_; }
    /// What is sent now runs in a transaction that is known to be READ ONLY.
    bool is_read_only() const { return is_read_only_; }
    /// Returns true if the transaction has run a setting that rules::may_balance_after() judges.
    bool has_chosen_tenant() const { return has_chosen_tenant_; }
    /// A statement or its code creates a temporary table, so the transaction stays on the primary.
    void note_temporary_table() { has_passing_table_ = true; }

    /// Tables whose writes the last ready() has made visible to others: for written_table_clock.
    /// Kept under disable_load_balance_on_write = dml_adaptive and dml_adaptive_global only.
    const written_tables& published() const;

private:
    struct request {
        std::uint32_t statements = 0;
        bool is_over = true;
        bool writes = false;
        bool writes_data = false;  // not only by settings, which count as writes
        bool is_read = true;
        bool may_commit = false;
        bool is_open = false;
        bool changes_schema = false;
        bool chooses_tenant = false;
        bool pins = false;       // an EXECUTE in it may leave session state
        bool has_ended = false;  // a transaction, in this request
        bool has_failed = false;
        bool has_sent_end = false;
        bool starts_with_begin = false;
        // What the rules allowed when its last statement was sent.
        bool may_be_batch = false;
        bool may_be_repeatable = false;
        bool may_have_state = false;  // savepoints, and settings if the transaction is READ ONLY
    };

    void unshare(reason why)
    {
        if (std::exchange(is_shareable_, false)) why_not_shareable_ = why;
    }
    bool allows_standby(isolation level) const;
    void forget_sharing();
    void begin_request();
    void note_end(const statement_facts& facts, bool writes);
    void note_written(const statement_facts& facts, const rules& rules,
                      const statement_context& context);
    void begin_transaction(const statement_facts& begin);
    void change_transaction(const statement_facts& facts);
    void end_transaction(const statement_facts& end, bool is_committed);
    void set_isolation(const statement_facts& facts);
    void settle_default(bool is_committed);

    request request_;
    char status_ = 'I';
    bool is_in_block_ = false;  // as of the last statement completed
    pin_cause pin_ = pin_cause::none;
    bool is_pin_in_doubt_ = false;

    // The transaction.
    bool has_passing_table_ = false;  // a temporary one, which ends with it
    bool is_written_ = false;
    bool has_only_set_ = false;  // valid while is_written_
    bool has_chosen_tenant_ = false;
    bool is_read_only_ = false;         // as of the last statement sent
    bool has_savepoint_ = false;        // likewise
    bool is_read_only_at_top_ = false;  // so that no savepoint can undo it
    bool has_standby_snapshot_ = false;
    reason why_not_shareable_ = reason::transaction_not_shared;
    bool has_ddl_ = false;
    bool ended_ddl_ = false;  // the last ready() has ended a transaction with DDL
    bool is_shareable_ = false;
    bool is_plain_ = false;  // its characteristics let a standby join; AND CHAIN keeps them
    isolation isolation_ = isolation::unspecified;
    transaction_modes modes_;

    // The session.
    bool session_written_ = false;
    bool session_transaction_written_ = false;
    isolation default_isolation_ = isolation::unspecified;
    // The default after a COMMIT, and after a ROLLBACK, of the transaction that is open.
    isolation pending_isolation_ = isolation::unspecified;
    isolation committed_isolation_ = isolation::unspecified;

    struct table_record {
        written_tables written;  // in the transaction
        written_tables of_request;
        written_tables published;
    };
    table_record& tables();
    std::unique_ptr<table_record> tables_;  // null: none were ever noted
};

/// Returns true if the statement may run on the primary while its transaction has a snapshot on a
/// standby.
bool is_independent_of_snapshot(const statement_facts& facts);

/// Whether the session has to be told when a statement of this text is completed.
bool has_session_effects(const query_facts& facts);

}  // namespace pgtorii::routing
