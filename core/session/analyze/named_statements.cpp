#include "core/session/analyze/named_statements.hpp"

#include "protocol/client_messages.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using routing::statement_kind;

namespace {

/// Returns the ID under which sessions can share a prepared statement, or zero if the settings are
/// unknown. The ID covers the text, the parameter types and the settings that affect parsing.
std::uint64_t content_of(const client& client, const session_record& record,
                         const prepared_statement& statement)
{
    if (!record.settings.is_certain()) return 0;
    std::string key = statement.text;
    const auto add = [&key](std::string_view part) {
        key.push_back('\0');
        key.append(part);
    };
    for (const auto type : statement.declared_types) add(std::to_string(type));
    if (statement.text_settings) {
        for (const auto& [name, sql] : *statement.text_settings) add(sql);
    }
    for (const auto& sql : record.settings.namespace_statements()) add(sql);
    add(client.pool->key);
    const std::uint64_t defaults = client.pool->defaults_id;
    add({reinterpret_cast<const char*>(&defaults), sizeof defaults});
    // DDL may change the result type, and the server would then reject the old plan (0A000).
    add(std::to_string(client.catalog().generation));
    return client.worker.statement_ids.content_of(std::move(key));
}

/// Returns the session's prepared statements at this point of the request, in order of creation.
std::vector<prepared_ptr> all_statements(const session_record& record, const session_work& work)
{
    auto all = work.names.all(record.prepared);
    std::erase_if(all, [](const prepared_ptr& each) { return each->is_cut || each->is_command(); });
    std::ranges::sort(all, {}, &prepared_statement::id);
    return all;
}

}  // namespace

std::string_view value_at_login(const server_connection& server, std::string_view name,
                                std::string_view otherwise)
{
    const auto found = std::ranges::find(server.parameters, name,
                                         &protocol::startup_parameters::value_type::first);
    return found == server.parameters.end() ? otherwise : found->second;
}

prepared_ptr statement_named(const session_record& record, const session_work& work,
                             std::string_view name)
{
    return work.names.find(std::string{significant_part(name)}, record.prepared);
}

routing::query_facts_ptr prepared_facts(const session_record& record,
                                        const routing::query_facts& facts)
{
    const auto& first = facts.first();
    if (first.kind != statement_kind::execute && first.kind != statement_kind::deallocate)
        return nullptr;
    if (first.name.empty()) return nullptr;  // DEALLOCATE ALL
    const auto prepared = record.prepared.find(first.name);
    return prepared ? prepared->facts : nullptr;
}

bool names_statements(const request_message& item)
{
    if (!item.statement || (item.type != 'P' && item.type != 'B' && item.type != 'D')) return false;
    if (item.statement->is_sql) return true;
    if (!item.facts() || !item.facts()->names_statements) return false;
    const auto& first = item.facts()->first();
    return names_prepared_statement(first.kind) || !first.executed.empty() ||
           first.lists_statements;
}

void for_each_nested_statement(const session_record& record, const session_work& work,
                               const routing::statement_facts& facts,
                               const statement_visitor& visit, int depth)
{
    constexpr int depth_max = 10;  // limits nested EXECUTE
    visit(facts);
    if (depth == depth_max) return;
    const auto visit_content = [&](const routing::query_facts_ptr& prepared) {
        const auto content = prepared ? routing::content_of(prepared) : nullptr;
        if (!content) return;
        for (const auto& each : content->statements)
            for_each_nested_statement(record, work, each, visit, depth + 1);
    };
    const auto visit_named = [&](const std::string& name) {
        if (const auto prepared = statement_named(record, work, name))
            visit_content(prepared->facts);
    };
    if (facts.inner) visit_content(facts.inner);
    if (facts.kind == statement_kind::execute) visit_named(facts.name);
    for (const auto& name : facts.executed) visit_named(name);
}

prepared_ptr as_parsed_now(const client& client, session_record& record, prepared_ptr known)
{
    if (!known || known->is_cut) return known;
    auto search_path = record.settings.search_path_now();
    if (!known->is_read_anew(search_path)) return known;
    auto statement = std::make_shared<prepared_statement>(*known);
    statement->is_unread = statement->may_be_misread = false;
    // The server evaluates the literals again, but keeps the tokens.
    statement->text_settings = with_lexical_settings(record.settings.text_settings_now(),
                                                     known->text, known->text_settings);
    statement->search_path = std::move(search_path);
    if (known->shared_name.empty()) return statement;
    // The statement under the old shared name may have been parsed with other settings.
    statement->id = client.worker.statement_ids.next();
    statement->content = content_of(client, record, *statement);
    statement->shared_name =
        statement->content == 0 ? std::string{} : shared_name_of(statement->content);
    return statement;
}

settings_by_name_ptr with_reported_settings(const client& client, const session_record& record,
                                            const checkout& checkout, std::string_view sql,
                                            settings_by_name_ptr recorded, bool are_current)
{
    const auto server = std::ranges::find_if(checkout.connections, [](const auto& each) {
        return !routing::is_unlikely(each->residue.uncertainty());
    });
    if (server == checkout.connections.end()) return recorded;
    for (const auto name : reported_lexical_names) {
        if (!depends_on(sql, name)) continue;
        if (!are_current &&
            record.settings.uncommitted_change_of(name) != routing::setting_change::none)
            continue;
        const auto at_login = value_at_login(**server, name);
        const auto* const changed = client.changed_parameter(name);
        if (changed || are_current)
            recorded = with_value(recorded, name, changed ? *changed : at_login, at_login);
    }
    return recorded;
}

void note_shown_setting(const server_connection& server, const prepared_statement& statement,
                        std::string_view value)
{
    // No encoding has such a name.
    const std::string_view name =
        value == "on" || value == "off" ? "standard_conforming_strings" : "client_encoding";
    statement.text_settings =
        with_value(statement.text_settings, name, value, value_at_login(server, name));
}

prepared_ptr statement_of(const client& client, session_record& record, const checkout& checkout,
                          const protocol::parse_message& parse, bool follows_execute)
{
    const auto has_types_of = [&parse](const prepared_statement& known) {
        if (known.inferred.are_known()) return false;  // this Parse infers them again
        if (known.declared_types.size() != parse.type_count) return false;
        for (std::size_t i = 0; i < parse.type_count; ++i) {
            if (known.declared_types[i] != parse.type(i)) return false;
        }
        return true;
    };
    auto text_settings =
        with_reported_settings(client, record, checkout, parse.query,
                               record.settings.text_settings_now(), !follows_execute);
    // note_shown_setting() may change the statement, which must then belong to one Parse only.
    const bool is_reusable =
        parse.statement.empty() && !(follows_execute && depends_on_lexical_settings(parse.query));
    if (is_reusable && record.last_unnamed) {
        const auto& [known, rules] = *record.last_unnamed;
        if (known->text == parse.query && has_types_of(*known) && rules == client.rules() &&
            known->text_settings == text_settings &&
            known->search_path == record.settings.search_path_now())
            return known;
    }
    auto statement = std::make_shared<prepared_statement>();
    statement->id = client.worker.statement_ids.next();
    statement->name = significant_part(parse.statement);
    statement->text = parse.query;
    for (std::size_t i = 0; i < parse.type_count; ++i)
        statement->declared_types.push_back(parse.type(i));
    statement->infers_types = has_undeclared_parameter(statement->text, statement->declared_types);
    statement->facts = client.worker.facts.find_or_analyze(parse.query, client.text_rules);
    if (parse.type_count > 0)
        statement->facts = client.worker.declared_types.add_to(std::move(statement->facts),
                                                               statement->declared_types);
    statement->text_settings = std::move(text_settings);
    statement->search_path = record.settings.search_path_now();
    // A statement that names or lists prepared statements is not shared. Shared statements are
    // closed to hide them from it, and it must not be among them.
    if (!parse.statement.empty() && checkout.shares_connections() &&
        !statement->facts->names_statements) {
        statement->content = content_of(client, record, *statement);
        if (statement->content != 0) statement->shared_name = shared_name_of(statement->content);
    }
    if (is_reusable) {
        auto& last = record.last_unnamed;
        if (!last) last = std::make_unique<session_record::unnamed_statement>();
        last->made = statement;
        if (last->rules != client.rules()) last->rules = client.rules();
    }
    return statement;
}

void require_named_statements(const client& client, session_record& record, session_work& work,
                              const routing::statement_facts& facts)
{
    if (facts.lists_statements) {
        work.needed_statements = all_statements(record, work);
        return;
    }
    if (!names_prepared_statement(facts.kind) && facts.executed.empty()) return;
    auto& needed = work.needed_statements;
    const auto add = [&](const std::string& name) {
        if (name.empty()) return;  // DEALLOCATE ALL; SQL cannot name the unnamed statement
        const auto known = statement_named(record, work, name);
        const bool is_new = known && !known->is_cut &&
                            !std::ranges::contains(needed, known->name, &prepared_statement::name);
        if (is_new) needed.push_back(as_parsed_now(client, record, known));
    };
    auto next = needed.size();
    if (names_prepared_statement(facts.kind)) add(facts.name);
    for (const auto& name : facts.executed) add(name);
    if (facts.kind == statement_kind::prepare || facts.kind == statement_kind::deallocate) return;
    // These statements may name further ones, because a Parse can contain EXECUTE.
    for (; next < needed.size(); ++next) {
        const auto content = needed[next]->facts;
        if (content && names_prepared_statement(content->first().kind)) add(content->first().name);
    }
}

void require_sql_prepared_statements(const session_record& record, session_work& work)
{
    record.prepared.for_each_named([&](const prepared_ptr& each) {
        if (each->is_sql) work.needed_statements.push_back(each);
    });
}

void note_text_setting_changed(session_record& record, const checkout& checkout)
{
    const auto mark = [](const prepared_ptr& each) {
        if (each) each->may_be_misread = true;
    };
    record.prepared.for_each_named(mark);
    mark(record.prepared.find({}));
    record.last_unnamed = nullptr;
    // A later statement with the same text must not reuse one that may be parsed differently.
    for (const auto& server : checkout.connections) {
        for (auto& [name, entry] : server->statements) entry.content = 0;
    }
}

void close_everywhere(const checkout& checkout, const std::string& name)
{
    for (const auto& server : checkout.connections) {
        if (server->statements.contains(name)) server->names_to_close.push_back(name);
    }
}

void close_locally(session_state& session, const request_message& item)
{
    if (item.names_portal) {
        session.work().portals.close(item.name);
    } else if (item.statement) {
        session.work().names.forget(item.statement->name);
        session.record.prepared.remove(item.statement->name);
        close_everywhere(session.checkout, item.statement->name);
    }
    session.worker().replies.close_complete();
}

void note_prepared(const client& client, session_record& record, server_connection& server,
                   const std::string& name, std::string_view text,
                   const settings_by_name_ptr& read_under)
{
    auto statement = std::make_shared<prepared_statement>();
    statement->id = client.worker.statement_ids.next();
    statement->name = name;
    statement->text = text;
    statement->is_sql = true;
    statement->infers_types = read_prepare_command(text).infers_types;
    statement->facts = client.worker.facts.find_or_analyze(text, client.text_rules);
    statement->text_settings =
        with_lexical_settings(record.settings.text_settings_now(), text, read_under);
    statement->search_path = record.settings.search_path_now();
    server.statements[name] = {statement->id, 0};
    record.prepared.add_undescribed(std::move(statement));
}

void note_closed(session_record& record, const checkout& checkout, const prepared_statement& closed)
{
    // as_parsed_now() may have replaced the statement since the Close was sent.
    const auto known = record.prepared.find(closed.name);
    if (known && known->text == closed.text) record.prepared.remove(closed.name);
    close_everywhere(checkout, closed.name);
}

void forget_statements(session_record& record, const checkout& checkout, session_work& work,
                       server_connection& server, const std::string& name)
{
    const auto forget = [&](const std::string& each) {
        const auto known = record.prepared.find(each);
        const auto entry = server.statements.find(each);
        const bool is_on_server = entry != server.statements.end();
        if (is_on_server && known && entry->second.id == known->id) server.statements.erase(entry);
        record.prepared.remove(each);
        work.names.forget(each);
        close_everywhere(checkout, each);
    };
    if (!name.empty() && name != "all") return forget(name);
    // The unnamed statement survives DEALLOCATE ALL. Only a Query or another Parse drops it.
    std::vector<std::string> names;
    for (const auto& each : checkout.connections) {
        for (const auto& [known, id] : each->statements) {
            if (!known.empty()) names.push_back(known);
        }
    }
    for (const auto& each : names) forget(each);
    // The statements of this connection's earlier sessions are gone too.
    for (auto& [known, entry] : server.statements) {
        if (!known.empty()) entry = {};
    }
    record.prepared.clear_named();
    work.names.forget_named();
}

}  // namespace pgtorii::core
