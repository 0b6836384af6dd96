#include "core/catalog/altered_tables.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns the schema and the table. An empty part stands for any.
std::pair<std::string_view, std::string_view> parts_of_name(std::string_view name)
{
    const auto dot = name.rfind('.');
    if (dot == std::string_view::npos) return {{}, name};
    return {name.substr(0, dot), name.substr(dot + 1)};
}

bool may_be_same_part(std::string_view one, std::string_view other)
{
    return one.empty() || other.empty() || one == other;
}

}  // namespace

bool may_be_same_table(std::string_view one, std::string_view other)
{
    const auto [schema, table] = parts_of_name(one);
    const auto [other_schema, other_table] = parts_of_name(other);
    return may_be_same_part(schema, other_schema) && may_be_same_part(table, other_table);
}

void altered_tables::change::add(altered_tables& record, std::string_view table)
{
    const auto at = std::ranges::lower_bound(tables_, table);
    if (at != tables_.end() && *at == table) return;
    record_ = &record;
    tables_.emplace(at, table);
    record.begin(table);
}

bool altered_tables::change::contains(std::string_view table) const
{
    return std::ranges::any_of(
        tables_, [table](const auto& each) { return may_be_same_table(each, table); });
}

void altered_tables::change::end(bool may_have_committed)
{
    for (const auto& each : std::exchange(tables_, {})) record_->end(each, may_have_committed);
}

void altered_tables::begin(std::string_view table)
{
    const auto [schema, name] = parts_of_name(table);
    const std::lock_guard guard{mutex_};
    const auto [place, is_new] = entries_[std::string{name}].try_emplace(std::string{schema});
    ++place->second.open_count;
    ++open_count_;
    if (!is_new || ++entry_count_ % name_count_max != 0) return;
    const auto is_old = [this](const auto& each) {
        return each.second.open_count == 0 && each.second.version + name_count_max / 2 < version_;
    };
    for (auto& [_, schemas] : entries_) entry_count_ -= std::erase_if(schemas, is_old);
    std::erase_if(entries_, [](const auto& each) { return each.second.empty(); });
}

void altered_tables::end(std::string_view table, bool may_have_committed)
{
    const auto [schema, name] = parts_of_name(table);
    const std::lock_guard guard{mutex_};
    const auto schemas = entries_.find(name);
    const auto place = schemas->second.find(schema);
    if (may_have_committed) place->second.version = ++version_;
    --open_count_;
    if (--place->second.open_count > 0 || place->second.version != 0) return;
    schemas->second.erase(place);
    --entry_count_;
    if (schemas->second.empty()) entries_.erase(schemas);
}

std::vector<std::string> altered_tables::list_since(std::uint64_t since) const
{
    std::vector<std::string> tables;
    const std::lock_guard guard{mutex_};
    for (const auto& [name, schemas] : entries_) {
        for (const auto& [schema, each] : schemas) {
            if (each.open_count == 0 && each.version <= since) continue;
            tables.emplace_back(schema).append(schema.empty() ? "" : ".").append(name);
        }
    }
    return tables;
}

bool altered_tables::has_since(std::string_view table, std::uint64_t since) const
{
    const auto parts = parts_of_name(table);
    const std::lock_guard guard{mutex_};
    const auto has_under = [&](std::string_view name) {
        const auto schemas = entries_.find(name);
        return schemas != entries_.end() &&
               std::ranges::any_of(schemas->second, [&](const auto& each) {
                   return may_be_same_part(each.first, parts.first) &&
                          (each.second.open_count > 0 || each.second.version > since);
               });
    };
    return has_under(parts.second) || has_under({});
}

}  // namespace pgtorii::core
