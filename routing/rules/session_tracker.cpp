#include "routing/rules/session_tracker.hpp"

#include "routing/rules/rules.hpp"

#include <algorithm>

namespace pgtorii::routing {

namespace {

using sk = statement_kind;

bool ends_transaction(statement_kind kind)
{
    return kind == sk::commit || kind == sk::rollback || kind == sk::prepare_transaction;
}

/// What runs when a statement does: of EXECUTE the statement that was prepared; null: not known.
const statement_facts* work_of(const statement_facts& facts, const query_facts* prepared)
{
    if (facts.kind != sk::execute) return &facts;
    if (prepared == nullptr) return nullptr;
    const auto& made = prepared->first();
    if (made.kind != sk::prepare) return &made;
    return made.inner ? &made.inner->first() : nullptr;
}

bool keeps_tables(const rules& rules)
{
    using config::write_effect;
    const auto mode = rules.parameters().disable_load_balance_on_write;
    return mode == write_effect::dml_adaptive || mode == write_effect::dml_adaptive_global;
}

}  // namespace

void transaction_modes::change(const statement_facts& facts)
{
    if (facts.begin_isolation != isolation::unspecified) {
        level = facts.begin_isolation;
        is_uncommitted = facts.begin_uncommitted;
    }
    if (facts.begin_read_only || facts.begin_read_write) {
        is_read_only = facts.begin_read_only;
        is_read_write = facts.begin_read_write;
    }
    if (facts.begin_deferrable || facts.begin_not_deferrable) {
        is_deferrable = facts.begin_deferrable;
        is_not_deferrable = facts.begin_not_deferrable;
    }
    if (facts.kind == sk::set_transaction && facts.name != "transaction") has_snapshot = true;
}

std::string transaction_modes::begin_statement(bool is_on_standby) const
{
    std::string sql = "BEGIN";
    const auto add = [&sql](std::string_view mode) {
        sql += sql.size() == std::string_view{"BEGIN"}.size() ? " " : ", ";
        sql += mode;
    };
    switch (level) {
    case isolation::unspecified: break;
    case isolation::read_committed:
        add(is_uncommitted ? "ISOLATION LEVEL READ UNCOMMITTED" : "ISOLATION LEVEL READ COMMITTED");
        break;
    case isolation::repeatable_read: add("ISOLATION LEVEL REPEATABLE READ"); break;
    case isolation::serializable: add("ISOLATION LEVEL SERIALIZABLE"); break;
    }
    if (is_read_only) add("READ ONLY");
    if (is_read_write && !is_on_standby) add("READ WRITE");
    if (is_deferrable) add("DEFERRABLE");
    if (is_not_deferrable) add("NOT DEFERRABLE");
    return sql;
}

session_tracker::table_record& session_tracker::tables()
{
    if (!tables_) tables_ = std::make_unique<table_record>();
    return *tables_;
}

const written_tables& session_tracker::published() const
{
    static const written_tables none;
    return tables_ ? tables_->published : none;
}

bool session_tracker::allows_standby(isolation level) const
{
    if (level == isolation::repeatable_read) return request_.may_be_repeatable;
    return level != isolation::serializable;
}

/// No transaction is open.
void session_tracker::forget_sharing()
{
    is_shareable_ = is_plain_ = false;
    is_read_only_ = is_read_only_at_top_ = has_savepoint_ = has_standby_snapshot_ = false;
    has_passing_table_ = has_chosen_tenant_ = false;
    why_not_shareable_ = reason::transaction_not_shared;
}

void session_tracker::begin_request()
{
    if (!request_.is_over) return;
    request_ = request{};
    request_.is_over = false;
    if (tables_) {
        tables_->of_request.clear();
        tables_->published.clear();
    }
    is_in_block_ = request_.is_open = status_ != 'I';
}

/// What the statement makes of the transaction that is open, or not, when it comes. `writes`: its
/// text does; of several statements nobody knows which.
void session_tracker::note_end(const statement_facts& facts, bool writes)
{
    // The end of a savepoint undoes a SET TRANSACTION READ ONLY inside it.
    const bool ends_savepoint =
        facts.kind == sk::release_savepoint || facts.kind == sk::rollback_to_savepoint;
    const bool may_allow_writes = ends_transaction(facts.kind) || facts.effects_unknown ||
                                  facts.block || (ends_savepoint && !is_read_only_at_top_) ||
                                  facts.begin_read_write || facts.name == "transaction_read_only";
    if (may_allow_writes) is_read_only_ = false;
    if (facts.kind == sk::set_transaction && facts.name == "transaction" && facts.begin_read_only)
        is_read_only_ = request_.is_open;
    if (facts.kind == sk::begin) {
        is_read_only_ = facts.begin_read_only && !request_.is_open;
        request_.is_open = true;
    } else if (ends_transaction(facts.kind)) {
        if (facts.kind != sk::rollback) request_.may_commit = true;
        request_.is_open &= facts.chain;  // AND CHAIN fails outside a block
        request_.has_sent_end = true;
    } else if (facts.kind == sk::unparsed || facts.kind == sk::commit_prepared) {
        request_.may_commit = true;
    } else if (writes && !request_.is_open) {
        request_.may_commit = true;
    }
    has_savepoint_ |= facts.kind == sk::savepoint;
    is_read_only_at_top_ = is_read_only_ && (is_read_only_at_top_ || !has_savepoint_);
}

void session_tracker::sent(const query_facts& facts, const rules& rules,
                           const statement_context& known)
{
    begin_request();
    // Which of several statements an answer is about nobody can tell.
    auto context = known;
    if (facts.is_multi()) {
        context.catalog = nullptr;
        context.prepared = nullptr;
    }
    if (request_.statements == 0) request_.starts_with_begin = facts.first().kind == sk::begin;
    request_.may_be_batch = rules.parameters().load_balance_driver_transactions;
    request_.may_be_repeatable = rules.balances_repeatable_read();
    request_.may_have_state = has_standby_snapshot_ || rules.balances_whole_read_only(isolation_);
    request_.statements += static_cast<std::uint32_t>(facts.statements.size());
    const bool writes =
        !context.is_on_standby && counts_as_write(facts, rules, context.catalog, context.prepared);
    request_.writes = request_.writes || writes;
    for (const auto& each : facts.statements) {
        if (each.changes_schema) request_.changes_schema = true;
        const bool sets = each.kind == sk::set || is_set_by_select(each);
        if (writes && !sets && each.kind != sk::set_transaction && each.kind != sk::begin &&
            !is_savepoint_command(each))
            request_.writes_data = true;
        if (each.kind == sk::select || each.kind == sk::prepare ||
            !is_independent_of_snapshot(each))
            note_snapshot(context.is_on_standby);
        if ((sets && !each.counts_as_write) || rules.is_exempt_command(each))
            has_chosen_tenant_ = request_.chooses_tenant = true;
        note_end(each, writes);
        const auto* const work = work_of(each, context.prepared);
        if (work == nullptr || !work->is_read) request_.is_read = false;
        if (each.kind == sk::execute &&
            (work == nullptr || work->calls_set_config || is_set_by_select(*work))) {
            request_.pins = true;
        }
        if (keeps_tables(rules)) note_written(each, rules, context);
    }
}

void session_tracker::sent_unknown()
{
    begin_request();
    ++request_.statements;
    request_.writes = request_.writes_data = true;
    request_.may_commit = request_.may_commit || !request_.is_open;
    request_.is_read = is_read_only_ = is_read_only_at_top_ = false;
    note_snapshot(false);
    tables().of_request.add_everything();
}

/// What is written, what is tied to it, and what is tied to the functions that are called.
void session_tracker::note_written(const statement_facts& facts, const rules& rules,
                                   const statement_context& context)
{
    const auto* const work = work_of(facts, context.prepared);
    const bool only_describes =
        work != nullptr &&
        (work->kind == sk::prepare || (work->kind == sk::explain && !work->counts_as_write));
    if (only_describes) return;
    if (work == nullptr ||
        (!context.is_on_standby && rules.may_write_unnamed(*work, context.catalog))) {
        tables().of_request.add_everything();
        return;
    }
    for (const auto& name : work->targets) {
        tables().of_request.add(name);
        rules.add_related(name, tables_->of_request);
    }
    for (const auto& name : work->functions)
        rules.add_related_to_function(name, tables().of_request);
}

void session_tracker::completed(const statement_facts& facts, std::string_view tag)
{
    if (facts.kind == sk::begin) {
        // A second one is a warning, and forgets nothing; but its modes count as SET TRANSACTION's.
        if (!is_in_block_) {
            begin_transaction(facts);
        } else {
            change_transaction(facts);
        }
    } else if (ends_transaction(facts.kind)) {
        end_transaction(facts, facts.kind != sk::rollback && tag != "ROLLBACK");
    } else if (facts.kind == sk::savepoint) {
        if (!request_.may_have_state || (is_repeatable_read() && !is_read_only_at_top_))
            unshare(reason::transaction_savepoint);
    } else if (facts.kind == sk::rollback_to_savepoint) {
        // Which of the two the default is now depends on where it was set: the stricter one.
        default_isolation_ = pending_isolation_ =
            std::max(pending_isolation_, committed_isolation_);
    } else if (facts.kind == sk::execute && request_.pins) {
        pin(pin_cause::prepared_statement);
    }
    set_isolation(facts);
    if (facts.change == setting_change::discard_all) unpin();
    // A library is loaded there alone, and may define settings or remove what SET has made.
    if (facts.creates_temp && facts.drops_at_commit) {
        has_passing_table_ = true;
    } else if (facts.creates_temp) {
        pin(pin_cause::temporary_tables);
    }
    if (facts.calls_set_config) pin(pin_cause::set_config);
    if (facts.kind == sk::load) pin(pin_cause::library);
    // A SET with unknown effects lets later statements make temporary tables.
    if (facts.effects_unknown)
        pin(facts.kind == sk::set ? pin_cause::unanalyzed : pin_cause::unknown_effects);
}

const char* session_tracker::pinned_by() const
{
    switch (pin_) {
    case pin_cause::none: return nullptr;
    case pin_cause::code: return "session state that a function has left";
    case pin_cause::set_config: return "set_config()";
    case pin_cause::temporary_tables: return "temporary tables";
    case pin_cause::custom_setting: return "set_config() of a custom setting";
    case pin_cause::library: return "LOAD";
    default: return "a statement that may have any effect";
    }
}

void session_tracker::begin_transaction(const statement_facts& begin)
{
    is_in_block_ = true;
    modes_ = {};
    modes_.change(begin);
    isolation_ = begin.begin_isolation != isolation::unspecified ? begin.begin_isolation
                                                                 : default_isolation_;
    is_plain_ = is_shareable_ = allows_standby(isolation_);
    why_not_shareable_ = is_plain_ ? reason::transaction_not_shared : reason::transaction_isolation;
    if (request_.statements == 1) return;
    // Earlier statements of the request may have set the transaction's modes, and later ones taken
    // its snapshot.
    if (!request_.starts_with_begin || request_.has_ended || is_repeatable_read())
        keep_transaction();
    else if (!request_.may_be_batch)
        unshare(reason::transaction_batched);
}

/// SET TRANSACTION, or a second BEGIN. READ ONLY changes nothing for a reader on a standby; what
/// else there is could be set there only before its first query.
void session_tracker::change_transaction(const statement_facts& facts)
{
    const bool is_level = facts.begin_isolation != isolation::unspecified;
    if (is_level) isolation_ = facts.begin_isolation;
    const bool may_follow = is_repeatable_read() ? request_.may_be_repeatable
                                                 : request_.chooses_tenant ||
                                                       (request_.may_have_state && is_read_only_ &&
                                                        allows_standby(isolation_));  // see sent()
    const bool is_exempt = may_follow && request_.statements == 1;
    if ((is_level && !is_exempt) || facts.begin_deferrable || facts.begin_not_deferrable)
        is_plain_ = is_shareable_ = false;
    modes_.change(facts);
}

void session_tracker::end_transaction(const statement_facts& end, bool is_committed)
{
    if (!is_in_block_ && request_.statements <= 1) return;  // a warning: there was none
    settle_default(is_committed);
    request_.has_ended = true;
    has_standby_snapshot_ = false;
    why_not_shareable_ = reason::transaction_not_shared;
    is_in_block_ = end.chain;
    if (tables_) {
        if (is_committed) tables_->published.add(tables_->written);
        tables_->written.clear();
    }
    // The next one has the same characteristics.
    is_shareable_ = end.chain && is_plain_ && request_.statements == 1;
    if (!end.chain) isolation_ = isolation::unspecified;
}

/// What SET and its like say of isolation levels, and what they do to the open transaction.
void session_tracker::set_isolation(const statement_facts& facts)
{
    const bool is_reset =
        facts.change == setting_change::reset_all || facts.change == setting_change::discard_all;
    if (facts.kind == sk::set_transaction && !facts.changes_default_isolation) {
        // An imported snapshot is this server's.
        if (facts.name != "transaction") is_plain_ = is_shareable_ = false;
        change_transaction(facts);
    } else if (facts.kind == sk::set && facts.name == "transaction_isolation") {
        is_plain_ = is_shareable_ = false;
        if (facts.begin_isolation != isolation::unspecified) isolation_ = facts.begin_isolation;
        modes_.change(facts);
    }
    // A reader gets what SET and RESET of one setting change, not more.
    if (is_reset) is_shareable_ = false;
    if (facts.changes_default_isolation || is_reset) {
        default_isolation_ = facts.begin_isolation;
        // SET LOCAL ends with the transaction, however that ends.
        const bool lasts = facts.change != setting_change::set_local;
        if (lasts) pending_isolation_ = default_isolation_;
    }
}

/// The transaction (or the request outside of one) has ended: the default that was set in it
/// counts, or the one before it does again.
void session_tracker::settle_default(bool is_committed)
{
    if (is_committed) committed_isolation_ = pending_isolation_;
    default_isolation_ = pending_isolation_ = committed_isolation_;
}

void session_tracker::ready(char status)
{
    begin_request();  // a Sync alone
    const char before = status_;
    const bool was_open = before != 'I';
    const bool is_open = status != 'I';
    if (request_.writes) {
        session_written_ = true;
        if (was_open || is_open) session_transaction_written_ = true;
    }
    const bool starts_anew = !was_open || request_.has_ended || !is_open;
    // Others see the change only now, and may have asked the catalog since it was made.
    ended_ddl_ = starts_anew && has_ddl_;
    if (starts_anew) {
        // An ErrorResponse to COMMIT ends the transaction too, and then nothing was completed.
        const bool is_lost = was_open && !is_open && !request_.has_ended;
        if (tables_ && !is_lost && (!is_open || request_.has_ended))
            tables_->published.add(tables_->of_request);
        if (!is_open) {
            settle_default(!is_lost && !request_.has_failed);
            if (tables_) tables_->written.clear();
            isolation_ = isolation::unspecified;
        }
        is_written_ = false;
        has_ddl_ = false;
        has_chosen_tenant_ = request_.chooses_tenant;
    }
    if (is_open) {
        if (!is_in_block_) is_shareable_ = false;  // begun by what nobody has told of
        if (request_.writes)
            has_only_set_ = !request_.writes_data && (has_only_set_ || !is_written_);
        is_written_ = is_written_ || request_.writes;
        has_ddl_ = has_ddl_ || request_.changes_schema;
        if (tables_) tables_->written.add(tables_->of_request);
    } else {
        forget_sharing();
    }
    status_ = status;
    request_.is_over = true;
}

void session_tracker::lost_transaction()
{
    settle_default(false);
    status_ = 'I';
    is_written_ = has_ddl_ = is_in_block_ = false;
    forget_sharing();
    isolation_ = isolation::unspecified;
    if (tables_) tables_->written.clear();
    request_.is_over = true;
}

session_traits session_tracker::traits() const
{
    session_traits known;
    known.in_transaction = status_ != 'I';
    known.transaction_failed = status_ == 'E';
    known.transaction_written = is_written_;
    known.transaction_shareable = is_shareable_;
    known.why_not_shareable = why_not_shareable_;
    known.has_standby_snapshot = has_standby_snapshot_;
    known.transaction_has_ddl = has_ddl_;
    known.transaction_has_only_set = has_only_set_;
    known.transaction_read_only = is_read_only_;
    known.session_written = session_written_;
    known.session_transaction_written = session_transaction_written_;
    known.session_pinned = is_pinned() || has_passing_table_;
    known.transaction_isolation = isolation_;
    known.default_isolation = default_isolation_;
    static const written_tables none;
    known.written = tables_ ? &tables_->written : &none;
    return known;
}

bool is_independent_of_snapshot(const statement_facts& facts)
{
    switch (facts.kind) {
    case sk::empty:
    case sk::begin:
    case sk::set:
    case sk::set_transaction:
    case sk::set_constraints:
    case sk::show:
    case sk::prepare:
    case sk::deallocate:
    case sk::discard:
    case sk::cursor: return true;
    default:
        return ends_transaction(facts.kind) || is_savepoint_command(facts) ||
               is_set_by_select(facts) || facts.destination == destination::local;
    }
}

bool has_session_effects(const query_facts& facts)
{
    return std::ranges::any_of(facts.statements, [](const auto& each) {
        switch (each.kind) {
        case sk::select:
        case sk::insert:
        case sk::update:
        case sk::delete_:
        case sk::merge:
            return each.creates_temp || each.calls_set_config ||
                   each.change != setting_change::none || each.takes_advisory_lock ||
                   each.effects_unknown;
        case sk::empty:
        case sk::show: return false;
        default: return true;
        }
    });
}

}  // namespace pgtorii::routing
