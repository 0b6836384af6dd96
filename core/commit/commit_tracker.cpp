#include "core/commit/commit_tracker.hpp"

#include <algorithm>
#include <string_view>

namespace pgtorii::core {

namespace {

/// Returns true if the statement cannot end its transaction, and the query that writes the
/// transaction's ID to WAL (commit_mark) can follow it.
bool stays_in_transaction(routing::statement_kind kind)
{
    using enum routing::statement_kind;
    switch (kind) {
    case empty:
    case select:
    case insert:
    case update:
    case delete_:
    case merge:
    case begin:
    case savepoint:
    case release_savepoint:
    case rollback_to_savepoint:
    case set:
    case set_transaction:
    case set_constraints:
    case show:
    case explain:
    case notify:
    case lock: return true;
    default: return false;
    }
}

}  // namespace

void commit_tracker::begin_request()
{
    // Forget the transaction ID if the last request may have ended its transaction and begun
    // another.
    if (!request_.is_provable || request_.commits) mark_ = {};
    request_ = {};
}

void commit_tracker::note_statement(const routing::statement_facts& facts)
{
    note_message();
    if (!stays_in_transaction(facts.kind)) give_up();
    request_.writes_rows |= routing::writes_rows(facts);
    effects_.notifications |= facts.kind == routing::statement_kind::notify ||
                              std::ranges::any_of(facts.functions, [](std::string_view name) {
                                  return name.ends_with("pg_notify");
                              });
}

void commit_tracker::note_effects(const routing::statement_effects& found)
{
    may_have_xid_ |= !found.only_reads;
    const bool writes_unknown = found.writes > routing::extent::tables;
    effects_.notifications |= found.runs_code || found.uncertainty != routing::uncertainty::none;
    effects_.foreign_tables |= writes_unknown;
    effects_.unlogged_tables |= writes_unknown || found.may_write_unlogged;
}

void commit_tracker::note_message()
{
    if (request_.commits) give_up();
    request_.has_results = true;
}

commit_tracker::step commit_tracker::request_mark()
{
    request_.awaits_mark = true;
    return request_.commits ? step::mark_and_withhold : step::mark;
}

commit_tracker::step commit_tracker::before_commit()
{
    if (request_.commits) give_up();
    if (!request_.is_provable) return step::none;
    request_.commits = true;
    const bool is_ready = !may_have_xid_ || (mark_.xid != 0 && !request_.has_results);
    return is_ready ? step::none : request_mark();
}

commit_tracker::step commit_tracker::before_sync(bool commits)
{
    if (!request_.is_provable || request_.commits || !may_have_xid_) return step::none;
    request_.commits = commits;
    // Sent with the first write of a transaction block, the query that writes the transaction's ID
    // to WAL (commit_mark) costs no round trip.
    return commits || (request_.writes_rows && mark_.xid == 0) ? request_mark() : step::none;
}

void commit_tracker::on_mark(std::optional<commit_mark> mark)
{
    request_.awaits_mark = false;
    if (!mark) return give_up();
    mark_ = *mark;
    // After a COMMIT, the request may have written in another transaction.
    if (!request_.commits) may_have_xid_ = mark_.xid != 0;
}

std::optional<commit_finding> commit_tracker::judge_loss(bool lacks_sync) const
{
    constexpr commit_finding rolled_back{.outcome = commit_outcome::rolled_back};
    if (request_.commits && request_.awaits_mark) return rolled_back;
    if (request_.is_provable && !request_.commits && lacks_sync) return rolled_back;
    if (!request_.is_provable || !request_.commits || lacks_sync)
        return commit_finding{.reason = "resolve_commits does not cover this kind of request."};
    if (mark_.xid != 0) return std::nullopt;
    if (!effects_.notifications && !effects_.foreign_tables) return rolled_back;
    return commit_finding{
        .reason = "The transaction wrote no rows, but may have sent notifications or changed "
                  "foreign tables."};
}

}  // namespace pgtorii::core
