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

void standby_part::note_read(table_names tables, std::uint64_t version)
{
    if (tables.empty()) return;
    if (!has_reads()) oldest_read_ = version;
    for (const auto& each : tables) {
        auto& use = tables_[each];
        if (use.read_version == 0) use.read_version = version;
    }
}

void standby_part::note_opaque_read(std::uint64_t version)
{
    if (!has_reads()) oldest_read_ = version;
    if (oldest_opaque_read_ == 0) oldest_opaque_read_ = version;
}

void standby_part::note_member(const std::string& table, table_names trees)
{
    for (const auto& tree : trees) members_.emplace(tree, table);
}

void standby_part::add_members(table_names trees, std::vector<std::string>& tables) const
{
    for (const auto& [tree, table] : members_) {
        if (std::ranges::contains(trees, tree)) tables.push_back(table);
    }
}

void standby_part::note_locked(table_names tables, bool is_in_savepoint)
{
    const auto taken = is_in_savepoint ? primary_lock::in_savepoint : primary_lock::until_end;
    for (const auto& each : tables) {
        auto& use = tables_[each];
        use.lock = std::max(use.lock, taken);
    }
}

void standby_part::note_rollback_to_savepoint()
{
    for (auto& [table, use] : tables_) {
        if (use.lock == primary_lock::in_savepoint) use.lock = primary_lock::none;
    }
}

std::optional<std::string> standby_part::find_altered(std::optional<table_names> used,
                                                      const altered_tables& altered,
                                                      const altered_tables::change& own) const
{
    for (const auto& [table, use] : tables_) {
        const auto version = use.read_version;
        if (version == 0 || use.lock != primary_lock::none || !altered.has_any_since(version))
            continue;
        const auto is_same = [&read = table](const std::string& each) {
            return may_be_same_table(each, read);
        };
        if ((!used || std::ranges::any_of(*used, is_same)) && !own.contains(table) &&
            altered.has_since(table, version))
            return table;
    }
    if (oldest_opaque_read_ == 0 || !altered.has_any_since(oldest_opaque_read_))
        return std::nullopt;
    for (auto& table : altered.list_since(oldest_opaque_read_)) {
        const auto is_same = [&table](const std::string& each) {
            return may_be_same_table(each, table);
        };
        const bool is_locked = std::ranges::any_of(tables_, [&is_same](const auto& each) {
            return each.second.lock != primary_lock::none && is_same(each.first);
        });
        if ((!used || std::ranges::any_of(*used, is_same)) && !is_locked && !own.contains(table))
            return std::move(table);
    }
    return std::nullopt;
}

}  // namespace pgtorii::core
