#pragma once

#include "core/base/always_assert.hpp"
#include "core/commit/commit_wait.hpp"
#include "core/prepared/prepared_statements.hpp"
#include "core/session/request/inserted_discard.hpp"
#include "routing/rules/decision.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/statement_locator.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Defines the results of the stages `analyze` and `route`.

namespace pgtorii::core {

inline const routing::query_facts_ptr no_facts;

inline bool ends_transaction(const routing::statement_facts& facts)
{
    using enum routing::statement_kind;
    return facts.kind == commit || facts.kind == rollback || facts.kind == prepare_transaction;
}

/// Returns true for COMMIT and PREPARE TRANSACTION.
inline bool commits(const routing::statement_facts& facts)
{
    return ends_transaction(facts) && facts.kind != routing::statement_kind::rollback;
}

/// Returns true for the statements that a server accepts in a failed transaction.
inline bool ends_failed_state(const routing::statement_facts& facts)
{
    return ends_transaction(facts) || facts.kind == routing::statement_kind::rollback_to_savepoint;
}

/// Returns true for statement kinds that PostgreSQL may reject after another statement of the same
/// request, even an internal one (25001: CREATE DATABASE, VACUUM and others). Their literals are
/// not evaluated before execution.
inline bool may_need_own_request(const routing::statement_facts& facts)
{
    return facts.kind == routing::statement_kind::discard ||
           facts.kind == routing::statement_kind::maintenance ||
           facts.kind == routing::statement_kind::commit_prepared ||
           (facts.kind == routing::statement_kind::ddl && !facts.creates_from_query);
}

/// Returns true for statements without typed literals that would notice an internal statement
/// before them. It may take a snapshot or fail in an aborted transaction, and on PostgreSQL 18 it
/// opens an implicit transaction block.
inline bool depends_on_transaction_state(routing::statement_kind kind)
{
    using enum routing::statement_kind;
    return kind == begin || kind == commit || kind == rollback || kind == savepoint ||
           kind == release_savepoint || kind == rollback_to_savepoint || kind == set_transaction ||
           kind == set_constraints || kind == lock || kind == prepare_transaction;
}

/// Returns true for SET TRANSACTION in all its forms, and for LOCK.
inline bool must_precede_snapshot(const routing::statement_facts& facts)
{
    using enum routing::statement_kind;
    return facts.kind == set_transaction || facts.kind == lock ||
           (facts.kind == set && routing::is_transaction_setting(facts.name));
}

/// Returns the analysis of what a Bind of the statement runs: for a PREPARE, the query inside it.
inline routing::query_facts_ptr facts_run_by(const prepared_statement& statement)
{
    return statement.facts && statement.is_sql ? routing::content_of(statement.facts)
                                               : statement.facts;
}

/// One message of an extended-protocol request.
struct request_message {
    char type = 0;
    std::uint32_t offset = 0;
    /// The length of the message, including its header.
    std::uint32_t total = 0;
    std::uint32_t max_rows = 0;
    std::uint32_t function = 0;     ///< The function OID of a FunctionCall.
    std::uint32_t name_bytes = 0;   ///< Length of the name of the statement (P, D, C) or portal
                                    ///< (B, E): zero is unnamed.
    std::uint32_t portal_hash = 0;  ///< The hash of the portal's name; zero for the unnamed portal.
    /// Why this message goes to the primary, where that may differ from the reason of its route.
    std::optional<routing::reason> reason;
    /// No Execute follows among the messages that are routed together with this one.
    bool is_after_executes = false;
    bool names_portal = false;
    bool is_lost_portal = false;  ///< The message uses the unnamed portal, which is not open.
    bool is_broken = false;       ///< The message is malformed, and the server will reject it.
    /// Valid only during analysis, because the input buffer moves when more bytes arrive.
    std::string_view name;   ///< The name of the portal, or of the object to close.
    prepared_ptr statement;  ///< Null if unknown; the server then reports the error.

    /// Fields that few messages need.
    struct rare_fields {
        std::string unknown_name;  ///< The name in a Bind or Describe of an unknown statement.
        prepared_ptr bound;        ///< For a Bind: a copy specialized for its parameters.
        prepared_ptr conflict;     ///< For a Parse: the existing statement with the same name.
        /// The prepared statements that the SQL text refers to at this point of the request. For
        /// the Bind of a query on pg_prepared_statements, all statements of the session in order of
        /// creation.
        std::vector<prepared_ptr> named;
        /// The Bind parameters of a portal that the query cache has answered, and no server has.
        std::shared_ptr<const std::string> cached_arguments;
    };
    const rare_fields& extra() const
    {
        static const rare_fields nothing;
        return extra_ ? *extra_ : nothing;
    }
    /// Returns the analysis of the statement, or null if that is unknown.
    const routing::query_facts_ptr& facts() const
    {
        return statement ? statement->facts : no_facts;
    }
    bool is(routing::statement_kind kind) const { return facts() && facts()->first().kind == kind; }
    /// Returns the statement as this message runs it.
    const prepared_ptr& bound_statement() const
    {
        return extra_ && extra_->bound ? extra_->bound : statement;
    }
    rare_fields& make_extra()
    {
        if (!extra_) extra_ = std::make_unique<rare_fields>();
        return *extra_;
    }

private:
    std::unique_ptr<rare_fields> extra_;
};

/// Returns true for Parse, Describe and Flush, by which a driver asks for the types of a statement
/// before it sends the parameters.
inline bool only_describes(const std::vector<request_message>& items)
{
    return items.size() == 3 && items[0].type == 'P' && items[1].type == 'D' &&
           !items[1].names_portal && items[2].type == 'H';
}

/// Returns true if the meaning of this message type depends on the session's settings or prepared
/// statements.
constexpr bool depends_on_session_state(char type)
{
    return type == 'P' || type == 'B' || type == 'D' || type == 'Q';
}

/// A request, or its current segment (the part that goes to one node), as it has been analyzed and
/// routed.
struct client_request {
    std::vector<request_message> items{};  ///< Empty for a Query.
    routing::query_facts_ptr facts{};
    /// The first of its texts that waits for a catalog lookup.
    routing::query_facts_ptr question{};

    routing::reason reason = routing::reason::read_balanced;
    /// The revision of the catalog cache when the request or segment began.
    std::uint64_t catalog_revision = 0;
    /// The segment's reads need a standby that has replayed all commits before this causal ticket
    /// (a numbered moment).
    std::uint64_t needed_ticket = 0;
    /// In a transaction block, the version of altered_tables when the segment was routed.
    std::uint64_t tables_version = 0;
    int read_node = -1;                ///< The node that a load-balanced read would go to.
    bool has_end = true;               ///< The routed messages include the end of the request.
    bool has_chosen_node = false;      ///< A load balance node has been chosen for this request.
    bool has_waited = false;           ///< Routing has waited already, and must now decide.
    bool may_wait_for_replay = false;  ///< The read may wait for a lagging standby.
    /// An extended request that may run more than one statement.
    bool is_pipeline = false;
    bool has_checked_state = false;      ///< A session state check has run for this request.
    bool has_checked_memcached = false;  ///< memcached was checked for DDL by other instances.
    /// A deferred BEGIN may go to the primary with the request.
    bool sends_deferred_begin = false;
    /// The same holds for a standby, if its connection needs nothing else.
    bool may_begin_on_standby = false;
    /// The request is a BEGIN that will be deferred, so its connection may lack the session's
    /// settings.
    bool needs_no_settings = false;
    bool is_single_statement = false;  ///< [Parse] Bind [Describe] Execute Sync.
    bool is_command = false;           ///< pgtorii answers these messages itself.
    /// The last statement found to be a plain read, which needs no bookkeeping in the session.
    /// Reset after a wait. The pointer is only compared, never dereferenced.
    const routing::query_facts* plain_read = nullptr;

    bool is_plain_read() const { return facts.get() == plain_read; }
    /// Returns the first message of this type, or null.
    const request_message* find(char type) const
    {
        const auto found = std::ranges::find(items, type, &request_message::type);
        return found == items.end() ? nullptr : &*found;
    }
    std::ptrdiff_t count(char type) const
    {
        return std::ranges::count(items, type, &request_message::type);
    }
    template <class Predicate>
    bool has_message(Predicate is_wanted) const
    {
        return std::ranges::any_of(items, is_wanted);
    }
    /// Returns true if the request drops or replaces the unnamed statement.
    bool replaces_unnamed() const { return items.empty() || items.front().type == 'P'; }
};

/// How far a request has come since its first message was sent. Each request has a new one.
///
/// The client's side of a request is in one of three phases:
///
///     complete   everything has been sent, and only replies are outstanding
///     streaming  further messages go to the same server connection as they arrive
///     segmented  further messages are routed segment by segment, possibly to other nodes
///
/// A Query is complete unless its text or COPY data is still arriving. An extended request is
/// complete at its Sync. An error can reopen it, because the server skips messages up to a Sync.
class request_progress {
public:
    bool is_open_ended() const { return phase_ != phase::complete; }
    bool is_streaming() const { return phase_ == phase::streaming; }
    bool is_segmented() const { return phase_ == phase::segmented; }
    /// Returns true if the last message sent gets a ReadyForQuery without a Sync.
    bool is_query() const { return is_query_; }

    /// A Query, or the beginning of a long FunctionCall, has been sent.
    void sent_query(bool has_rest)
    {
        is_query_ = true;
        phase_ = has_rest ? phase::streaming : phase::complete;
    }
    /// The rest of the Query's text, or the end of its COPY data, has been sent or is not wanted.
    void end_query()
    {
        always_assert(is_query_);
        phase_ = phase::complete;
    }
    /// Messages of the extended protocol are about to be sent, or the server skips up to a Sync.
    void await_sync()
    {
        is_query_ = false;
        if (phase_ == phase::complete) phase_ = phase::streaming;
    }
    /// A Sync or a FunctionCall has been sent. The server ignores a Sync during COPY, and a
    /// FunctionCall after an error.
    void sent_end(bool is_ignored)
    {
        always_assert(is_open_ended());
        if (!is_ignored) phase_ = phase::complete;
    }
    /// Chooses how the rest of an extended request is served.
    void continue_in_segments(bool is_segmented)
    {
        always_assert(is_open_ended() && !is_query_);
        phase_ = is_segmented ? phase::segmented : phase::streaming;
    }
    /// The server asks for COPY data, which must go to the same connection.
    void begin_copy_in() { phase_ = phase::streaming; }
    /// The server has answered a Sync that its COPY might have ignored. As with a Query, only the
    /// rest of the current message is still sent.
    void end_failed_copy(bool has_rest) { sent_query(has_rest); }
    /// Nothing more is sent. Returns whether the client has more of the request to send.
    bool stop_sending() { return std::exchange(phase_, phase::complete) != phase::complete; }

    /// The node that serves the current part of the request, or -1.
    int node() const { return node_; }
    void send_to(int node)
    {
        always_assert(node >= 0);
        node_ = node;
        has_sent_flush_ = false;
    }
    /// Returns false if nothing has been sent since pgtorii's last Flush.
    bool take_flush() { return !std::exchange(has_sent_flush_, true); }
    /// An unanswered message changes settings or statement names that later messages depend on.
    bool has_pending_state_change() const { return has_pending_state_change_; }
    void sent_state_change()
    {
        has_pending_state_change_ = true;
        has_sent_flush_ = false;
    }
    void confirm_state_change() { has_pending_state_change_ = false; }

    bool has_failed() const { return has_failed_; }
    void fail() { has_failed_ = true; }
    /// Returns true if pgtorii has provoked an error on the primary, because the request has failed
    /// on another node.
    bool has_failed_on_main() const { return has_failed_on_main_; }
    void fail_on_main()
    {
        always_assert(has_failed_);
        has_failed_on_main_ = true;
    }
    bool take_failure_on_main() { return std::exchange(has_failed_on_main_, false); }

    /// The request has canceled or terminated another session.
    bool has_signaled() const { return has_signaled_; }
    void note_signal() { has_signaled_ = true; }
    void forget_signals() { has_signaled_ = false; }

    core::commit_wait commit_wait;
    inserted_discard discard;

    /// What the last Execute has done to its transaction. Only one that `continues` is unaffected
    /// by an internal statement: the first of a transaction is special, as for VACUUM.
    enum class after_execute : std::uint8_t {
        none,
        continues,
        has_ended,
        has_ended_before_bind,
        may_have_ended
    };
    after_execute transaction_state = after_execute::none;
    /// Returns true if a Query would now be the first statement of its transaction. `status` is
    /// that of the transaction before the request.
    bool is_between_transactions(char status) const
    {
        using enum after_execute;
        return transaction_state == has_ended || transaction_state == has_ended_before_bind ||
               (transaction_state == none && status == 'I');
    }

    /// Whose Execute has opened the implicit block of a pipeline, going by the replies so far.
    enum class block_opener : std::uint8_t { none, has_ended, client, pgtorii };
    block_opener implicit_block = block_opener::none;

    // These independent fields record what the statements of the request have done.
    std::size_t statement_index = 0;     ///< The number of completed statements of a Query.
    routing::statement_locator locator;  ///< Of the statements of that Query.
    bool has_effects = false;            ///< Statements of the Query change the session.
    bool pins = false;                   ///< A statement has pinned the session.
    bool is_sole_pin_cause = false;      ///< Only this request makes the session's state uncertain.
    bool may_end_failed_state = false;   ///< A statement may end a failed transaction.
    bool has_ended_transaction = false;
    bool has_executed = false;        ///< An Execute has been sent.
    bool has_planned = false;         ///< So has a Bind, at which the planner may run functions.
    bool has_embedded_query = false;  ///< A Query has come before the Sync of extended messages.
    bool hides_empty_query = false;   ///< That Query stands in for a command of pgtorii.
    bool awaits_bind = false;         ///< The Bind is yet to come, and the cache may answer it.
    bool has_commit_mark = false;     ///< resolve_commits has added a transaction ID query.
    bool has_sent_deferred_begin = false;  ///< A deferred BEGIN was sent before the request.
    bool has_sent_standby_begin = false;   ///< So was a standby's BEGIN.
    bool has_sent_reset = false;           ///< So was a reset; see queue_reset().
    bool is_reset_undoable = false;        ///< It is part of the request's transaction.
    bool has_sent_discard = false;         ///< It includes a DISCARD SEQUENCES, which may fail.
    bool has_earlier_snapshot = false;  ///< An earlier request has taken the snapshot on a standby.
    bool has_client_flush = false;
    bool wants_early_replies = false;  ///< An Execute has followed a Flush of the client.
    bool settings_changed = false;
    bool resets_application_name = false;  ///< application_name has been reset.

private:
    enum class phase : std::uint8_t { complete, streaming, segmented };

    int node_ = -1;
    phase phase_ = phase::complete;
    bool is_query_ = false;
    bool has_sent_flush_ = false;
    bool has_pending_state_change_ = false;
    bool has_failed_ = false;
    bool has_failed_on_main_ = false;
    bool has_signaled_ = false;
};

}  // namespace pgtorii::core
