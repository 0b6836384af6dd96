#include "routing/catalog/catalog_question.hpp"

#include "core/base/always_assert.hpp"
#include "protocol/message.hpp"
#include "routing/catalog/catalog_sql.hpp"
#include "routing/sql/builtin_functions.hpp"
#include "routing/sql/builtin_names.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <string_view>
#include <utility>

namespace pgtorii::routing {

namespace {

/// What a row says by its second field.
struct flag_row {
    std::string_view what;
    bool catalog_facts::* fact;
};
constexpr flag_row flag_rows[] = {
    {"volatile", &catalog_facts::calls_volatile_function},
    {"leaves", &catalog_facts::leaves_state},
    {"sets", &catalog_facts::sets_state},
    {"catalog", &catalog_facts::reads_system_catalog},
    {"temporary", &catalog_facts::reads_temporary_table},
    {"unlogged", &catalog_facts::reads_unlogged_table},
    {"server", &catalog_facts::asks_of_server},
    {"cursor", &catalog_facts::uses_cursor},
    {"locks", &catalog_facts::locks_rows},
    {"code of reads", &catalog_facts::reading_runs_code},
    {"code of writes", &catalog_facts::writing_runs_code},
    {"numbers", &catalog_facts::numbers_rows},
    {"changing", &catalog_facts::may_answer_otherwise},
    {"hidden", &catalog_facts::hides_rows},
    {"foreign", &catalog_facts::reads_foreign_table},
    {"cascade", &catalog_facts::passes_writes_on},
    {"cascade of updates", &catalog_facts::passes_updates_on},
    {"deep cascade", &catalog_facts::has_deep_cascade},
};

template <class Facts, class Use>
void for_each_name(const Facts& facts, Use use)
{
    for (const auto& each : facts.statements) {
        for (const auto& name : each.relations) use(name_kind::relation, name);
        for (const auto& name : each.functions) use(name_kind::function, name);
        for (const auto& name : each.operators) use(name_kind::operator_, name);
        for (const auto& name : each.cast_types) use(name_kind::cast_type, name);
    }
}

std::string_view unqualified(std::string_view name)
{
    constexpr std::string_view schema = "pg_catalog.";
    return name.starts_with(schema) ? name.substr(schema.size()) : name;
}

bool is_listed_function(std::string_view name)
{
    return effect_of_builtin(unqualified(name)) != function_effect::unknown;
}

/// Names that need no row in the catalog: syntax of later versions, and casts such as uuid(x).
bool may_be_absent(const catalog_name& of)
{
    switch (of.kind) {
    case name_kind::relation: return of.name == "system_user";
    case name_kind::function:
        return is_listed_function(of.name) || is_builtin_type(unqualified(of.name));
    case name_kind::implicit: return true;
    default: return false;
    }
}

}  // namespace

bool read_row(std::span<const std::byte> body, std::span<std::optional<std::string_view>> fields)
{
    if (body.size() < 2 || protocol::read_uint16(body.data()) != fields.size()) return false;
    std::size_t at = 2;
    for (auto& field : fields) {
        if (body.size() - at < 4) return false;
        const auto length = protocol::read_uint32(body.data() + at);
        at += 4;
        if (length == 0xffff'ffff) continue;  // NULL
        if (length > body.size() - at) return false;
        field.emplace(reinterpret_cast<const char*>(body.data()) + at, length);
        at += length;
    }
    return at == body.size();
}

std::optional<std::size_t> read_number(std::string_view field)
{
    std::size_t number = 0;
    const auto [end, wrong] = std::from_chars(field.data(), field.data() + field.size(), number);
    if (wrong != std::errc{} || end != field.data() + field.size()) return std::nullopt;
    return number;
}

std::vector<catalog_name> names_of(const query_facts& facts)
{
    std::vector<catalog_name> names;
    for_each_name(facts, [&names](name_kind kind, const std::string& name) {
        if (!name.empty()) names.push_back({kind, name});
    });
    for (const auto& each : facts.statements) {
        if (!each.fields.empty())
            names.push_back({name_kind::implicit, std::string{implicit_fields}});
        if (!each.symbols.empty())
            names.push_back({name_kind::implicit, std::string{implicit_symbols}});
    }
    std::ranges::sort(names);
    const auto [first, last] = std::ranges::unique(names);
    names.erase(first, last);
    return names;
}

void add_implicit_calls(const query_facts& facts, const catalog_name& implicit,
                        std::span<const std::string> candidates, std::vector<catalog_name>& names)
{
    if (candidates.empty()) return;
    const bool is_field = implicit.name == implicit_fields;
    const auto kind = is_field ? name_kind::function : name_kind::operator_;
    for (const auto& each : facts.statements) {
        for (const auto& used : is_field ? each.fields : each.symbols) {
            if (!std::ranges::binary_search(candidates, used)) continue;
            catalog_name called{kind, used};
            if (std::ranges::find(names, called) == names.end()) names.push_back(std::move(called));
        }
    }
}

bool is_nameless(const query_facts& facts)
{
    bool has_name = std::ranges::any_of(facts.statements, [](const auto& each) {
        return !each.fields.empty() || !each.symbols.empty();
    });
    for_each_name(facts, [&has_name](name_kind, const std::string&) { has_name = true; });
    return !has_name;
}

void merge(catalog_facts& into, const catalog_facts& more)
{
    const auto may_write = [](const catalog_facts& each) {
        return runs_code(each) && !each.code_is_read_only;
    };
    into.code_is_read_only =
        (into.code_is_read_only || more.code_is_read_only) && !may_write(into) && !may_write(more);
    into.has_unresolved_name |= more.has_unresolved_name;
    into.sets_state |= more.sets_state;
    into.calls_volatile_function |= more.calls_volatile_function;
    const auto is_doubtful = [](const catalog_facts& each) {
        return runs_code(each) && !each.code_is_clean;
    };
    into.code_is_clean =
        (into.code_is_clean || more.code_is_clean) && !is_doubtful(into) && !is_doubtful(more);
    into.code_takes_numbers |= more.code_takes_numbers;
    into.leaves_state |= more.leaves_state;
    into.reads_system_catalog |= more.reads_system_catalog;
    into.reads_temporary_table |= more.reads_temporary_table;
    into.reads_unlogged_table |= more.reads_unlogged_table;
    into.asks_of_server |= more.asks_of_server;
    into.uses_cursor |= more.uses_cursor;
    into.locks_rows |= more.locks_rows;
    into.reading_runs_code |= more.reading_runs_code;
    into.writing_runs_code |= more.writing_runs_code;
    into.numbers_rows |= more.numbers_rows;
    into.may_answer_otherwise |= more.may_answer_otherwise;
    into.hides_rows |= more.hides_rows;
    into.reads_foreign_table |= more.reads_foreign_table;
    into.passes_writes_on |= more.passes_writes_on;
    into.passes_updates_on |= more.passes_updates_on;
    into.has_deep_cascade |= more.has_deep_cascade;
    into.tables_are_all &= more.tables_are_all;
    for (const auto& table : more.tables) {
        const auto place = std::ranges::lower_bound(into.tables, table);
        if (place == into.tables.end() || *place != table) into.tables.insert(place, table);
    }
}

bool catalog_question::is_answerable(std::span<const catalog_name> names)
{
    std::size_t bytes = 0;
    for (const auto& each : names) {
        // Every dot is one more reading.
        const auto dots = static_cast<std::size_t>(std::ranges::count(each.name, '.'));
        bytes += each.name.size() * (dots + 1);
        if (each.name.find('\0') != std::string::npos) return false;
    }
    return names.size() <= name_count_max && bytes <= name_bytes_max;
}

catalog_question::catalog_question(std::vector<catalog_name> names)
    : names_(std::move(names)),
      answers_(names_.size())
{
    always_assert(is_answerable(names_));
    sql_ = catalog_sql(names_);
    for (std::size_t i = 0; i < names_.size(); ++i)
        answers_[i].has_unresolved_name = !may_be_absent(names_[i]);
}

bool catalog_question::add_row(std::span<const std::byte> body)
{
    std::array<std::optional<std::string_view>, 3> fields;
    if (!read_row(body, fields) || !fields[0] || !fields[1]) return false;
    const auto item = read_number(*fields[0]);
    if (!item || *item >= names_.size()) return false;
    auto& facts = answers_[*item];
    const auto what = *fields[1];
    const auto* const flag = std::ranges::find(flag_rows, what, &flag_row::what);
    if (flag != std::end(flag_rows)) {
        facts.*flag->fact = true;
        // Nothing is known of a volatile builtin function that is newer than our list, or older.
        const auto& asked = names_[*item];
        facts.leaves_state |= facts.calls_volatile_function && asked.kind == name_kind::function &&
                              !is_listed_function(asked.name);
    } else if (what == "namespace" && fields[2]) {
        signature_ = *fields[2];
    } else if (what == "found") {
        facts.has_unresolved_name = false;
    } else if (what == "candidate" && fields[2]) {
        facts.candidates.emplace(std::ranges::lower_bound(facts.candidates, *fields[2]),
                                 *fields[2]);
    } else if (what == "table" && fields[2]) {
        if (++table_count_ > table_count_max) {
            // Which names have lost some is not known.
            for (auto& each : answers_) each.tables_are_all = false;
            return true;
        }
        merge(facts, {.tables = {std::string{*fields[2]}}});
    } else {
        return false;
    }
    return true;
}

}  // namespace pgtorii::routing
