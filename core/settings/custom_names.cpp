#include "core/settings/custom_names.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

namespace pgtorii::core {

namespace {

using routing::statement_kind;

/// A connection with more custom settings than this is marked as usable by only one session.
constexpr std::size_t name_count_max = 100;

/// Stands for all transaction-local settings whose names only a server can compute, whichever
/// session has set them.
constexpr std::string_view computed_locally = "*";

/// Returns true if the name has only characters that PostgreSQL accepts in a setting's name.
bool is_plain(std::string_view name)
{
    return std::ranges::all_of(name, [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '.' ||
               c == '$' || (c & 0x80) != 0;
    });
}

bool is_custom(std::string_view name)
{
    return name.contains('.');
}

/// System relations have no user-defined policies or views.
bool is_system_relation(std::string_view relation)
{
    return relation.starts_with("pg_catalog.") || relation.starts_with("information_schema.") ||
           (relation.starts_with("pg_") && !is_custom(relation));
}

bool reads_only_catalogs(const routing::statement_facts& facts)
{
    return facts.is_read && !facts.calls_unknown_function && !facts.runs_texts &&
           std::ranges::all_of(facts.relations, is_system_relation) &&
           std::ranges::none_of(facts.functions, [](std::string_view name) {
               return name.ends_with("current_setting");
           });
}

bool ignores_names(const routing::statement_facts& facts, bool has_begun)
{
    switch (facts.kind) {
    case statement_kind::empty:
    case statement_kind::begin:
    case statement_kind::deallocate: return true;
    // A BEGIN on another connection cannot reproduce how a chained transaction keeps its
    // characteristics.
    case statement_kind::commit:
    case statement_kind::rollback: return !facts.chain || !has_begun;
    case statement_kind::savepoint:
    case statement_kind::release_savepoint:
    case statement_kind::rollback_to_savepoint:
    case statement_kind::discard: return !has_begun;
    case statement_kind::set: return facts.change != routing::setting_change::none;
    case statement_kind::show: return !is_custom(facts.name);
    case statement_kind::select:
        return facts.change != routing::setting_change::none ||
               (facts.only_defines_settings && !facts.keeps_custom_setting) ||
               (!has_begun && reads_only_catalogs(facts));
    default: return false;
    }
}

}  // namespace

const custom_names::list& custom_names::names() const
{
    static const list none;
    return names_ ? *names_ : none;
}

bool custom_names::add(const routing::statement_facts& statement, session_key owner)
{
    bool defines_any = add(statement.assignments, owner);
    const auto add_one = [&](std::string_view name) {
        if (!name.empty() && !is_custom(name)) return;
        defines_any = true;
        if (!name.empty() || statement.keeps_custom_setting)
            add(name, owner);
        else if (!statement.has_resolved_names)
            add(computed_locally);
    };
    if (statement.change != routing::setting_change::none && is_custom(statement.name))
        add_one(statement.name);
    for (const auto& name : statement.told_settings) add_one(name);
    if (statement.keeps_custom_setting && statement.told_settings.empty()) add_one({});
    return defines_any;
}

bool custom_names::add(std::span<const routing::assignment> assignments, session_key owner)
{
    bool defines_any = false;
    for (const auto& each : assignments) {
        if (!is_custom(each.name)) continue;
        defines_any = true;
        add(each.name, owner);
    }
    return defines_any;
}

void custom_names::add(std::string_view name, session_key owner)
{
    if (!name.starts_with('*') && std::ranges::binary_search(names(), name)) return;
    const bool is_known = !name.empty() && is_plain(name);
    if (is_known && names().size() < name_count_max) return add(name);
    if (is_known) names_ = nullptr;
    add(fmt::format("*{}.{}", owner.worker, owner.session));
}

void custom_names::add(std::string_view name)
{
    const auto at = std::ranges::lower_bound(names(), name);
    if (at != names().end() && *at == name) return;
    auto more = names();
    more.emplace(more.begin() + (at - names().begin()), name);
    names_ = std::make_shared<const list>(std::move(more));
}

void custom_names::add(const list& more)
{
    list all;
    std::ranges::set_union(names(), more, std::back_inserter(all));
    if (all.size() != names().size()) names_ = std::make_shared<const list>(std::move(all));
}

void custom_names::add_all(const custom_names& others)
{
    add(others.names());
}

void custom_names::add_known(const custom_names& others)
{
    list more;
    std::ranges::copy_if(others.names(), std::back_inserter(more), is_plain);
    add(more);
}

void custom_names::add_computed_locally()
{
    add(computed_locally);
}

void custom_names::add_unknown(const custom_names& others)
{
    list more;
    std::ranges::remove_copy_if(others.names(), std::back_inserter(more), is_plain);
    add(more);
}

void custom_names::doubt(const custom_names& before, const custom_names& confirmed)
{
    if (is_subset_of(before) || is_subset_of(confirmed)) return;
    list now;
    for (const auto& name : names()) {
        const bool is_sure = !is_plain(name) || std::ranges::binary_search(before.names(), name) ||
                             std::ranges::binary_search(confirmed.names(), name);
        now.push_back(is_sure ? name : "*" + name);
    }
    std::ranges::sort(now);
    const auto repeated = std::ranges::unique(now);
    now.erase(repeated.begin(), repeated.end());
    names_ = std::make_shared<const list>(std::move(now));
}

std::vector<std::string_view> custom_names::known() const
{
    std::vector<std::string_view> found;
    std::ranges::copy_if(names(), std::back_inserter(found), is_plain);
    return found;
}

bool custom_names::is_subset_of(const custom_names& others) const
{
    return names_ == others.names_ || std::ranges::includes(others.names(), names());
}

std::string custom_names::statement_for(const custom_names& wanted) const
{
    std::string sql;
    if (wanted.is_subset_of(*this)) return sql;
    for (const auto& name : wanted.names()) {
        if (!is_plain(name) || std::ranges::binary_search(names(), name)) continue;
        sql += sql.empty() ? "SELECT " : ", ";
        sql += "pg_catalog.set_config('" + name + "', '', true)";
    }
    return sql;
}

bool ignores_custom_names(const routing::query_facts& facts, bool has_begun)
{
    return std::ranges::all_of(
        facts.statements, [has_begun](const auto& each) { return ignores_names(each, has_begun); });
}

}  // namespace pgtorii::core
