#pragma once

#include "routing/sql/code_facts.hpp"
#include "routing/sql/statement_facts.hpp"
#include "routing/sql/statement_locator.hpp"

#include <string>
#include <string_view>

namespace pgtorii::routing {

/// All that a statement's facts hold, as one text.
inline std::string dump(const query_facts& facts);

inline std::string dump(const statement_facts& facts)
{
    std::string all;
    const auto add = [&all](auto value) { all += std::to_string(static_cast<long>(value)) + " "; };
    add(facts.kind);
    add(facts.stats_class);
    add(facts.destination);
    add(facts.is_read);
    add(facts.counts_as_write);
    add(facts.change);
    add(facts.has_value);
    add(facts.creates_temp);
    add(facts.drops_at_commit);
    add(facts.calls_set_config);
    add(facts.only_defines_settings);
    add(facts.has_resolved_names);
    add(facts.is_from_current);
    add(facts.uses_defaults);
    add(facts.keeps_custom_setting);
    add(facts.takes_advisory_lock);
    add(facts.holds_cursor);
    add(facts.effects_unknown);
    add(facts.takes_numbers);
    add(facts.tells_numbers);
    add(facts.has_row_lock);
    add(facts.has_into);
    add(facts.has_modifying_with);
    add(facts.calls_writing_function);
    add(facts.calls_unknown_function);
    add(facts.reads_system_catalog);
    add(facts.reads_temp_schema);
    add(facts.asks_of_server);
    add(facts.may_read_sequence);
    add(facts.may_have_scalar_field);
    add(facts.asks_functions);
    add(facts.changes_schema);
    add(facts.writes_unknown);
    add(facts.updates_on_conflict);
    add(facts.keeps_rows);
    add(facts.is_reindex);
    add(facts.scope);
    add(facts.is_atomic_ddl);
    add(facts.utility);
    add(facts.concerns_only_named);
    add(facts.names_settings);
    add(facts.names_objects);
    add(facts.reads_computed_setting);
    all += "|" + facts.created + "|" + std::to_string(facts.changed_names);
    for (const auto& name : facts.dropped) all += "|d " + name;
    for (const auto& name : facts.altered) all += "|a " + name;
    add(facts.copies_table);
    add(facts.changes_default_isolation);
    add(facts.begin_isolation);
    add(facts.begin_read_only);
    add(facts.begin_read_write);
    add(facts.begin_deferrable);
    add(facts.begin_not_deferrable);
    add(facts.begin_uncommitted);
    add(facts.chain);
    add(facts.tells_moment);
    add(facts.reads_transaction_time);
    add(facts.lists_statements);
    add(facts.runs_texts);
    add(facts.creates_from_query);
    add(facts.wants_database_alone);
    add(facts.text_offset);
    add(facts.text_length);
    all += facts.name + "|" + facts.value;
    for (const auto& each : facts.dotted_names) all += "|q " + each.second;
    for (const auto& name : facts.relations) all += "|r " + name;
    for (const auto& name : facts.functions) all += "|f " + name;
    for (const auto& name : facts.operators) all += "|o " + name;
    for (const auto& name : facts.cast_types) all += "|c " + name;
    for (const auto& name : facts.fields.all()) all += "|. " + name;
    for (const auto& name : facts.symbols) all += "|= " + name;
    for (const auto& name : facts.targets) all += "|t " + name;
    for (const auto& name : facts.executed) all += "|e " + name;
    for (const auto& name : facts.told_settings) all += "|s " + name;
    for (const auto& each : facts.assignments) all += "|a " + each.sql;
    for (const auto& call : facts.set_config_calls) {
        for (const auto& each : {call.name, call.value, call.is_local})
            all += "|$" + std::to_string(each.number) + each.text;
    }
    if (facts.block) all += "|block " + dump(facts.block->body);
    if (facts.inner) all += "|inner " + dump(*facts.inner);
    return all;
}

inline std::string dump(const query_facts& facts)
{
    std::string all;
    for (const auto& statement : facts.statements) all += dump(statement) + "\n";
    return all + (facts.is_parsed ? "parsed " : "") +
           (facts.depends_on_literals ? "literal " : "") +
           (facts.starts_with_blank ? "blank " : "") + (facts.starts_like_read ? "read" : "");
}

/// The same with the summary of the facts, and with the statements' texts in place of positions.
inline std::string dump(query_facts facts, std::string_view sql)
{
    std::string all;
    statement_locator locator;
    for (std::size_t i = 0; i < facts.statements.size(); ++i)
        all.append("<").append(locator.text_of(facts, sql, i)).append(">");
    for (auto& each : facts.statements.edit()) each.text_offset = each.text_length = 0;
    for (const bool flag :
         {facts.names_statements, facts.runs_hidden_code, facts.is_stateless, facts.is_plain_read,
          facts.is_self_contained, facts.uses_process_ids, facts.if_assigned != nullptr,
          facts.if_local != nullptr, facts.if_named != nullptr})
        all += flag ? '1' : '0';
    return all + dump(facts);
}

}  // namespace pgtorii::routing
