#include "core/session/request/read_history.hpp"

#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <iterator>

namespace pgtorii::core {

void read_history::completed(const routing::statement_facts& facts)
{
    using enum routing::statement_kind;
    if (!is_replayable_) return;
    if (facts.changes_default_isolation) return forbid_replay();
    if (facts.kind == savepoint) {
        constexpr std::size_t savepoint_count_max = 64;
        const auto needs_escaping = [](char each) { return each == '"' || routing::is_high(each); };
        if (savepoints_.size() == savepoint_count_max ||
            std::ranges::any_of(facts.name, needs_escaping))
            return forbid_replay();
        savepoints_.push_back(facts.name);
    } else if (facts.kind == release_savepoint || facts.kind == rollback_to_savepoint) {
        const auto named = std::find(savepoints_.rbegin(), savepoints_.rend(), facts.name);
        if (named == savepoints_.rend()) return forbid_replay();
        const auto after = named.base();
        savepoints_.erase(facts.kind == release_savepoint ? std::prev(after) : after,
                          savepoints_.end());
    } else if (facts.kind == commit || facts.kind == rollback) {
        savepoints_.clear();
        has_results_ = false;
        is_in_block_ = facts.chain;
    } else if (facts.kind == set_transaction || facts.kind == begin) {
        // A replayed BEGIN cannot reproduce modes that were set before the block, or that a
        // savepoint may undo.
        is_in_block_ |= facts.kind == begin;
        if (!is_in_block_ || !savepoints_.empty()) forbid_replay();
    }
}

void read_history::note_setting(std::string_view name)
{
    // No name means RESET ALL. A change of application_name is replayed outside the transaction.
    const bool is_replayable = !name.empty() && name != "application_name" &&
                               !name.ends_with("transaction_isolation") && savepoints_.empty();
    if (!is_replayable) forbid_replay();
}

std::string read_history::savepoint_statements() const
{
    std::string sql;
    for (const auto& name : savepoints_) sql.append("SAVEPOINT \"").append(name).append("\";");
    return sql;
}

}  // namespace pgtorii::core
