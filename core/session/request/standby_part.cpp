#include "core/session/request/standby_part.hpp"

#include <algorithm>

namespace pgtorii::core {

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
        if (std::ranges::find(trees, tree) != trees.end()) tables.push_back(table);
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
