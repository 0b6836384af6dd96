#include "routing/catalog/catalog_rows.hpp"

#include "core/base/ascii.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "routing/catalog/catalog_facts.hpp"
#include "routing/catalog/function_body.hpp"
#include "routing/catalog/native_effects.hpp"
#include "routing/catalog/node_tree.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/fact_table.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <map>

namespace pgtorii::routing {

namespace {

using row_list = std::span<const catalog_row>;

char letter_at(std::string_view text, std::size_t position)
{
    return position < text.size() ? text[position] : '\0';
}

std::vector<oid> oids_in(std::string_view list)
{
    std::vector<oid> found;
    while (!list.empty()) {
        found.push_back(leading_oid(list));
        list.remove_prefix(std::min(list.find(' '), list.size() - 1) + 1);
    }
    return found;
}

/// Compacts a summary. Like each read_rows() below, returns the number of allocated bytes.
std::size_t finish_code(code_summary& code)
{
    code.compact();
    code.names.shrink_to_fit();
    return code.bytes();
}

void add_column_types(std::string_view list, std::vector<oid>& types, code_summary& code)
{
    for (const auto each : oids_in(list)) {
        if (each < first_user_oid)
            code.add_type(each);
        else if (!std::ranges::contains(types, each))
            types.push_back(each);
    }
}

std::size_t read_rows(row_list rows, oid /*object*/, name_entry& out)
{
    std::size_t bytes = 0;
    for (const auto& row : rows) {
        bytes += sizeof(name_entry::match) + row.name.size();
        if (row.what == "built-in")
            out.builtin_volatility = std::max(out.builtin_volatility, letter_at(row.text, 0));
        out.has_domain |= row.what == "domain";
        if (row.what == "name") out.converted = row.name;
        if (row.what == "match" && !is_temp_schema(row.name))
            out.matches.push_back({row.name, row.object, row.text == "true"});
    }
    std::ranges::sort(out.matches, {}, &name_entry::match::schema);
    return bytes;
}

std::size_t read_rows(row_list rows, oid /*object*/, relation_entry& out)
{
    std::size_t bytes = 0;
    for (const auto& row : rows) {
        if (row.what == "expression") add_node_tree(row.text, out.code);
        if (row.what == "columns") add_column_types(row.text, out.column_types, out.code);
        if (row.what == "in tree") out.tree = tree_name(row.object);
        if (row.what == "relation") {
            out.kind = letter_at(row.text, 0);
            out.has_row_security = letter_at(row.text, 2) == 't';
            out.owner = row.text.substr(row.text.find(' ') + 1);
            out.is_system = row.name.starts_with("pg_catalog.");
            out.row_type = row.object;
        } else if (row.what != "descendant") {
            continue;
        }
        ++out.table_count;
        out.has_foreign |= letter_at(row.text, 0) == 'f';
        out.has_unlogged |= letter_at(row.text, 1) == 'u';
        if (out.tables.size() > relation_entry::table_count_max) continue;
        out.tables.push_back(row.name);
        bytes += sizeof(std::string) + row.name.size();
    }
    return bytes + finish_code(out.code);
}

/// Adds a foreign key that refers to the relation. The row's name has its confdeltype and
/// confupdtype, or is empty if the key is not enforced. TRUNCATE follows it in either case.
void add_foreign_key(const catalog_row& row, writes_entry& out)
{
    using namespace table_event;
    const auto add = [&](unsigned event, char action) {
        if (action == 'c') out.cascades.push_back({event, row.object, event});
        if (action == 'n') out.cascades.push_back({event, row.object, update});
        if (action == 'd') out.cascades.push_back({event, row.object, update | defaults});
    };
    add(table_event::truncate, 'c');
    add(delete_, letter_at(row.name, 0));
    add(update, letter_at(row.name, 1));
}

void add_action(const catalog_row& row, oid table, writes_entry& out)
{
    using namespace table_event;
    auto& action = out.actions.emplace_back();
    add_node_tree(row.text, action.code);
    if (row.what == "refresh") {
        action.events = refresh;
        action.user = row.name;
    } else if (row.what == "rule") {
        action.events = row.name == "2" ? update : row.name == "3" ? insert : delete_;
        // The built-in rule on pg_settings calls set_config(), but only for the settings that this
        // view lists.
        if (table < first_user_oid) action.code.effects &= ~effect::computes_setting_name;
    } else if (!row.name.empty()) {
        action.is_deferrable = row.name.front() == 't';
        action.events =
            leading_oid(row.name.substr(1)) & (insert | delete_ | update | table_event::truncate);
        action.code.functions.push_back(row.object);
    }
}

std::size_t read_rows(row_list rows, oid object, writes_entry& out)
{
    for (const auto& row : rows) {
        if (row.what == "default") {
            add_node_tree(row.text, out.defaults);
        } else if (row.what == "columns") {
            for (const auto each : oids_in(row.text)) out.expressions.add_type(each);
            if (row.object != 0) out.defaults.effects |= effect::advances_sequence;
        } else if (row.what == "expression") {
            add_node_tree(row.text, out.expressions);
        } else if (row.what == "foreign key") {
            add_foreign_key(row, out);
        } else if (row.what == "trigger" || row.what == "rule" || row.what == "refresh") {
            add_action(row, object, out);
        }
    }
    auto bytes = finish_code(out.expressions) + finish_code(out.defaults);
    for (auto& each : out.actions) bytes += sizeof each + finish_code(each.code);
    return bytes + out.cascades.size() * sizeof(writes_entry::cascade);
}

std::size_t read_rows(row_list rows, oid object, any_relation_entry& out)
{
    constexpr std::size_t row_count_max = 1000;  // each may be a function to look up
    for (const auto& row : rows) out.code_count += leading_oid(row.version);
    if (rows.size() > row_count_max ||
        !std::ranges::contains(rows, "complete", &catalog_row::what)) {
        out.reads.effects = effect::unknown;
        return 0;
    }
    writes_entry triggers;
    std::size_t bytes = 0;
    for (const auto& row : rows) {
        if (row.what == "read") add_tree_call(row.object, {}, out.reads);
        if (row.what == "write") add_tree_call(row.object, {}, out.writes);
        if (row.what == "sequence") out.reads.relations.push_back(row.object);
        if (row.what == "opaque") out.writes.effects |= effect::unknown;
        if (row.what == "trigger") add_action(row, object, triggers);
        if (row.what == "cascade") {
            out.owners.push_back(row.name);
            bytes += sizeof(std::string) + row.name.size();
        }
    }
    out.triggers = std::move(triggers.actions);
    for (auto& each : out.triggers) bytes += sizeof each + finish_code(each.code);
    return bytes + finish_code(out.reads) + finish_code(out.writes);
}

/// Records a function's SET clause. PostgreSQL restores the value on return, but a custom setting
/// stays defined on the connection.
void add_set_clause(std::string_view clause, function_entry& out)
{
    const auto sign = clause.find('=');
    const auto name = lower_case(clause.substr(0, sign));
    if (name == "search_path") {
        out.search_path = clause.substr(sign + 1);
    } else if (is_namespace_setting(name)) {
        out.code.effects |= effect::unknown;
    } else if (name.contains('.') && !name.starts_with("plpgsql.")) {
        const auto before = out.code.effects;
        out.code.add_setting(name, true);
        out.code.effects = before;
    }
}

std::size_t read_rows(row_list rows, oid object, function_entry& out)
{
    constexpr oid refcursor = 1790;
    const auto head = std::ranges::find(rows, "function", &catalog_row::what);
    const auto name = head == rows.end() ? std::string_view{} : std::string_view{head->name};
    const char volatility = head == rows.end() ? 'v' : letter_at(head->text, 0);
    if (object < first_user_oid) {
        out.declared_effects = effects_of_volatility(name, volatility) | effects_of_builtin(name);
        return 0;
    }
    out.is_immutable = volatility == 'i';
    if (volatility != 'i') out.declared_effects |= effect::varies;
    if (volatility == 'v') out.declared_effects |= effect::is_volatile;
    for (const auto& row : rows) {
        if (row.what == "expression") add_node_tree(row.text, out.code);
        if (row.what == "definer") out.user = row.name;
        if (row.what == "setting") add_set_clause(row.text, out);
        if (row.what == "support" && row.object != 0) out.support_functions.push_back(row.object);
        if (row.what == "signature") {
            const auto types = oids_in(row.text);  // the result comes first
            if (!types.empty()) out.arguments.assign(types.begin() + 1, types.end());
            for (const auto each : types) {
                out.code.add_type(each);
                if (each == refcursor) out.code.effects |= effect::uses_cursor;
            }
        }
        if (row.what != "source") continue;
        out.is_compiled = row.name == "c" || row.name == "internal";
        if (out.is_compiled)
            out.code.effects |= effects_of_c_function(row.text, name, volatility);
        else
            add_function_body(row.name, row.text, out.code);
    }
    return finish_code(out.code) + out.search_path.value_or("").size() +
           out.arguments.size() * sizeof(oid);
}

std::size_t read_rows(row_list rows, oid /*object*/, type_entry& out)
{
    for (const auto& row : rows) {
        if (row.what == "type") {
            out.is_domain = row.name == "d";
            out.is_enum = row.name == "e";
            out.input_function = row.object;
        }
        if (row.what == "type name") out.name = row.name;
        out.is_inherited |= row.what == "in tree";
        if (row.what == "type" || row.what == "columns")
            add_column_types(row.text, out.parts, out.checks);
        if (row.what == "expression") add_node_tree(row.text, out.checks);
        if (row.what == "default") add_node_tree(row.text, out.default_value);
    }
    return finish_code(out.checks) + finish_code(out.default_value) + out.name.size();
}

std::size_t read_rows(row_list rows, oid /*object*/, environment_entry& out)
{
    for (const auto& row : rows) {
        if (row.what == "encoding") out.is_utf8 = row.name == "UTF8";
        if (row.what == "event trigger") out.event_triggers.push_back(row.object);
        if (row.what != "cast") continue;
        if (const auto types = oids_in(row.text); types.size() == 2)
            out.casts.push_back({types[0], types[1], row.object, row.name == "i"});
    }
    return rows.size() * sizeof(environment_entry::cast);
}

std::size_t read_rows(row_list rows, oid /*object*/, path_entry& out)
{
    std::size_t bytes = 0;
    std::map<oid, std::string> schemas;
    for (const auto& row : rows) {
        const auto name = from_hex(row.name);
        bytes += sizeof(std::string) + name.size() + row.text.size();
        if (row.what == "schema" && !is_temp_schema(name)) schemas[row.object] = name;
        if (row.what == "user") out.user = name;
        if (row.what == "path") out.setting = name;
        if (row.what == "signature") out.signature = row.text;
        if (row.what == "hidden") out.is_catalog_hidden = true;
        if (row.what == "hidden" || row.what == "restricted") out.is_catalog_public = false;
        if (row.what == "encoding" && name != row.text) out.encoding = row.text;
    }
    for (auto& [position, name] : schemas) out.schemas.push_back(std::move(name));
    return bytes;
}

/// Returns the set of object names on which DDL can change this catalog row.
name_mask names_in(const catalog_row& row)
{
    const auto is = [&row](std::string_view what) {
        return row.what == what || row.version == what;
    };
    name_mask names = 0;
    if (is("relation") || is("type name") || is("function")) names = mask_of(row.name);
    if (is("in tree")) names |= tree_members;
    if (is("match") || is("domain")) names |= droppable_objects;
    // An index or a sequence may belong to a partition, so DDL on the parent table can change it.
    if (is("dependent")) names |= dependent_objects | tree_members;
    if (is("type") && row.name == "c") names |= dependent_objects;
    // DDL on the referencing table can drop the key.
    if (is("foreign key")) names |= dependent_objects;
    return names;
}

template <class Content>
void fill_entry(catalog_entry& entry, row_list rows, oid object)
{
    auto content = std::make_unique<Content>();
    entry.bytes += sizeof(Content) + read_rows(rows, object, *content);
    entry.content = std::move(content);
}

}  // namespace

std::optional<catalog_row> part_for_writes(const catalog_row& row)
{
    if (row.what == "relation") return catalog_row{row.what, 0, row.name};
    if (row.what == "columns") return catalog_row{row.what, row.object, {}, row.text};
    if (row.what == "descendant" || row.what == "in tree") return catalog_row{row.what, row.object};
    return concerns_reads(row) ? std::nullopt : std::optional{row};
}

entry_ptr make_entry(const entry_key& key, row_list rows, const entry_ptr& previous)
{
    auto out = std::make_shared<catalog_entry>();
    for (const auto& row : rows) {
        if (row.what == "match" && is_temp_schema(row.name)) continue;
        const auto numbers = std::uint64_t{key.object} << 32U | row.object;
        const auto hash = hash_of(row.text, hash_of(row.name, hash_of(row.what, numbers)));
        out->names |= names_in(row);
        out->definition += hash;
        out->version += hash_of(row.version, hash);
    }
    if (previous && previous->exists() && previous->version == out->version) return previous;
    using enum entry_kind;
    if (key.kind < converted_name) out->names |= mask_of(key.name);
    // An array type is renamed and moved with its element type.
    if (key.kind == type_name && key.name.starts_with('_')) out->names |= dependent_objects;
    if (key.kind == environment) out->names = environment_objects;
    if (key.kind == any_relation) out->names = all_names;
    if (rows.empty() && key.kind >= relation) return out;
    if (key.kind >= relation && key.kind != search_path) out->names |= droppable_objects;
    switch (key.kind) {
    case relation: fill_entry<relation_entry>(*out, rows, key.object); break;
    case relation_writes: fill_entry<writes_entry>(*out, rows, key.object); break;
    case type: fill_entry<type_entry>(*out, rows, key.object); break;
    case function: fill_entry<function_entry>(*out, rows, key.object); break;
    case environment: fill_entry<environment_entry>(*out, rows, key.object); break;
    case search_path: fill_entry<path_entry>(*out, rows, key.object); break;
    case any_relation: fill_entry<any_relation_entry>(*out, rows, key.object); break;
    default: fill_entry<name_entry>(*out, rows, key.object); break;
    }
    return out;
}

bool read_row(std::span<const std::byte> body, std::span<std::string_view> fields)
{
    if (body.size() < 2 || protocol::read_uint16(body.data()) != fields.size()) return false;
    std::size_t at = 2;
    for (auto& field : fields) {
        if (body.size() - at < 4) return false;
        const auto length = protocol::read_uint32(body.data() + at);
        at += 4;
        field = {};
        if (length == 0xffff'ffff) continue;  // NULL
        if (length > body.size() - at) return false;
        field = protocol::as_text(body.subspan(at, length));
        at += length;
    }
    return at == body.size();
}

std::string from_hex(std::string_view digits)
{
    std::string bytes;
    for (; digits.size() >= 2; digits.remove_prefix(2)) {
        unsigned value = 0;
        std::from_chars(digits.data(), digits.data() + 2, value, 16);
        bytes.push_back(static_cast<char>(value));
    }
    return bytes;
}

}  // namespace pgtorii::routing
