#include "routing/catalog/joined_facts.hpp"

#include "routing/catalog/catalog_entry.hpp"
#include "routing/catalog/code_summary.hpp"

#include <algorithm>
#include <array>
#include <iterator>

namespace pgtorii::routing {

namespace {

/// These hold for a batch if they hold for any of its statements.
constexpr std::array flags_of_any{
    &catalog_facts::calls_volatile_function,
    &catalog_facts::leaves_state,
    &catalog_facts::sets_state,
    &catalog_facts::reads_system_catalog,
    &catalog_facts::reads_temporary_table,
    &catalog_facts::reads_unlogged_table,
    &catalog_facts::asks_of_server,
    &catalog_facts::reads_transaction_time,
    &catalog_facts::uses_cursor,
    &catalog_facts::locks_rows,
    &catalog_facts::reading_runs_code,
    &catalog_facts::writing_runs_code,
    &catalog_facts::runs_dynamic_sql,
    &catalog_facts::code_takes_numbers,
    &catalog_facts::numbers_rows,
    &catalog_facts::may_answer_otherwise,
    &catalog_facts::hides_rows,
    &catalog_facts::reads_foreign_table,
    &catalog_facts::writes_unlogged_table,
    &catalog_facts::code_reads_numbers,
    &catalog_facts::computes_setting_name,
    &catalog_facts::computes_local_name,
    &catalog_facts::code_may_read_setting,
    &catalog_facts::has_replaceable_code,
    &catalog_facts::folds_settings,
    &catalog_facts::is_catalog_hidden,
    &catalog_facts::names_are_converted,
    &catalog_facts::omits_overloads,
};

/// These hold for a batch only if they hold for all of its statements.
constexpr std::array flags_of_all{
    &catalog_facts::code_is_analyzed,           &catalog_facts::code_is_clean,
    &catalog_facts::code_is_read_only,          &catalog_facts::tables_are_all,
    &catalog_facts::writes_are_known,           &catalog_facts::reads_are_known,
    &catalog_facts::temporary_tables_are_plain, &catalog_facts::names_no_permanent_relation,
};

/// Each of these is sorted, and has a name once.
constexpr std::array joined_lists{&catalog_facts::tables, &catalog_facts::trees,
                                  &catalog_facts::written_tables, &catalog_facts::truncated_tables,
                                  &catalog_facts::searched_names};

// The others are the five that is_independent() tests, the two sets of keys, `version` and `names`.
static_assert(__builtin_structured_binding_size(catalog_facts) ==
                  flags_of_any.size() + flags_of_all.size() + joined_lists.size() + 9,
              "each member of catalog_facts must be joined");

/// Returns false if other statements of a batch may change what these names refer to, or the
/// reverse. Provisional facts have an unresolved name.
bool is_independent(const catalog_facts& facts)
{
    return !facts.has_unresolved_name && facts.missing_relations.empty() &&
           facts.temporary_tables.empty() && !facts.code_creates_table && !facts.uses_any_relation;
}

/// Returns false if a list becomes too long.
bool add_part(const catalog_facts& part, catalog_facts& all)
{
    for (const auto flag : flags_of_any) all.*flag |= part.*flag;
    for (const auto flag : flags_of_all) all.*flag &= part.*flag;
    if (!part.read_keys) all.read_keys.reset();
    all.version += part.version;
    all.names |= part.names;
    for (const auto list : joined_lists) {
        auto& names = all.*list;
        if (std::ranges::includes(names, part.*list)) continue;
        std::vector<std::string> both;
        both.reserve(names.size() + (part.*list).size());
        std::set_union(std::move_iterator{names.begin()}, std::move_iterator{names.end()},
                       (part.*list).begin(), (part.*list).end(), std::back_inserter(both));
        names = std::move(both);
        if (names.size() > relation_entry::table_count_max) return false;
    }
    return true;
}

}  // namespace

std::optional<catalog_facts> join_facts_of_parts(const query_facts& text,
                                                 const facts_source& facts_of)
{
    // Many new statements take longer one by one, since they mostly reach the same objects.
    constexpr std::size_t part_count_max = 64;
    const auto parts = text.statements.parts();
    // The names of DDL are resolved differently in a batch, and it may fire event triggers.
    const auto is_utility = [](const query_facts_ptr& part) {
        return part->first().utility != utility_kind::none || part->first().is_reindex;
    };
    if (parts.empty() || parts.size() > part_count_max || std::ranges::any_of(parts, is_utility))
        return std::nullopt;

    catalog_facts all{.tables = {}, .read_keys = table_keys{}, .names = 0};
    for (const auto flag : flags_of_any) all.*flag = false;
    for (const auto flag : flags_of_all) all.*flag = true;
    for (const auto& part : parts) {
        if (has_no_catalog_names(*part)) continue;
        const auto* const facts = facts_of(part);
        if (!facts || !is_independent(*facts) || !add_part(*facts, all)) return std::nullopt;
    }
    if (!all.tables_are_all) all.tables.clear();
    if (!all.writes_are_known) all.written_tables.clear();
    all.written_keys = table_keys{all.written_tables};
    if (all.read_keys) all.read_keys.emplace(all.tables).add(table_keys{all.trees});
    return all;
}

}  // namespace pgtorii::routing
