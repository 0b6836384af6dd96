#include "core/session/analyze/extended_messages.hpp"

#include "core/runtime/log/log_text.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/set_config.hpp"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>
#include <vector>

namespace pgtorii::core {

using routing::statement_kind;

namespace {

/// Returns the function OID of a FunctionCall.
std::uint32_t function_of(std::span<const std::byte> body)
{
    return body.size() < sizeof(std::uint32_t) ? 0 : protocol::read_uint32(body.data());
}

std::uint32_t portal_hash_of(std::string_view name)
{
    return name.empty() ? 0 : static_cast<std::uint32_t>(std::hash<std::string_view>{}(name)) | 1U;
}

/// Records the existing statement, if any, whose name a Parse reuses.
void note_conflict(const session_record& record, const session_work& work, request_message& item,
                   std::string_view name)
{
    if (auto taken = statement_named(record, work, name))
        item.make_extra().conflict = std::move(taken);
}

/// Resolves the prepared statements that a message's SQL names, and the statement of its portal.
void look_up_names(const client& client, session_record& record, session_work& work,
                   request_message& item)
{
    if (names_statements(item) && !item.statement->is_sql) {
        const auto& first = item.facts()->first();
        auto kept = std::exchange(work.needed_statements, {});
        // A query on pg_prepared_statements needs the statements only when it runs.
        if (!first.lists_statements || item.type == 'B')
            require_named_statements(client, record, work, first);
        auto named = std::exchange(work.needed_statements, std::move(kept));
        if (!named.empty()) item.make_extra().named = std::move(named);
    }
    if (item.names_portal && item.type != 'B') {
        const auto* const opened = work.portals.find(item.name);
        if (opened)
            item.statement = opened->statement;
        else
            item.statement = work.portals.lost_statement(item.name);
        if (opened && opened->cached_arguments && item.type != 'C')
            item.make_extra().cached_arguments = opened->cached_arguments;
        item.is_lost_portal = !opened && item.name.empty();
    }
}

bool binds_unnamed_with_text(std::span<const std::byte> bind)
{
    protocol::byte_reader in{bind};
    in.string();  // the portal
    if (!in.string().empty()) return false;
    for (auto formats = in.uint16(); formats > 0 && !in.error(); --formats) {
        if (in.uint16() != 0) return false;
    }
    return !in.error();
}

}  // namespace

void decode_message(session_state& session, protocol::frame_header header, std::size_t at,
                    request_message& item)
{
    item.type = header.type;
    item.offset = static_cast<std::uint32_t>(at);
    item.total = static_cast<std::uint32_t>(header.total());
    const std::span<const std::byte> body =
        session.client.input.bytes().subspan(at + 5, header.body_size());
    const auto take_portal = [&](std::string_view name) {
        item.names_portal = true;
        item.name = significant_part(name);
        item.name_bytes = static_cast<std::uint32_t>(name.size());
        item.portal_hash = portal_hash_of(item.name);
    };
    item.is_broken = true;
    switch (header.type) {
    case 'P':
        if (const auto parse = protocol::read_parse(body)) {
            item.is_broken = false;
            item.name_bytes = static_cast<std::uint32_t>(parse->statement.size());
            // The server must reject a duplicate name itself, so it needs the existing statement.
            if (item.name_bytes > 0)
                note_conflict(session.record, session.work(), item, parse->statement);
            const auto& work = session.work();
            const bool follows_execute =
                (session.transaction.is_in_request() && work.progress.has_executed) ||
                work.request.find('E') != nullptr;
            item.statement = statement_of(session.client, session.record, session.checkout, *parse,
                                          follows_execute);
        }
        break;
    case 'B':
        if (const auto bind = protocol::read_bind_names(body)) {
            item.is_broken = false;
            take_portal(bind->portal);
            item.statement =
                as_parsed_now(session.client, session.record,
                              statement_named(session.record, session.work(), bind->statement));
            note_bind_formats(item.statement, *bind, body);
            if (!item.statement)
                item.make_extra().unknown_name = significant_part(bind->statement);
            else if (item.facts() && item.facts()->first().calls_set_config)
                item.make_extra().bound = bind_settings(session, *item.statement, body);
            else if (item.facts() && item.facts()->uses_process_ids)
                session.ids().look_up_for_bind(item, body);
        }
        break;
    case 'D':
    case 'C':
        if (const auto named =
                header.type == 'D' ? protocol::read_describe(body) : protocol::read_close(body)) {
            item.is_broken = false;
            take_portal(named->name);
            item.names_portal = named->kind == 'P';
            if (!item.names_portal) {
                item.statement = statement_named(session.record, session.work(), named->name);
                if (header.type == 'D' && item.statement) {
                    item.statement->inferred.on_describe();
                    item.statement =
                        as_parsed_now(session.client, session.record, std::move(item.statement));
                }
                if (!item.statement) item.make_extra().unknown_name = significant_part(named->name);
            }
        }
        break;
    case 'E':
        if (const auto execute = protocol::read_execute(body)) {
            item.is_broken = false;
            take_portal(execute->portal);
            item.max_rows = execute->row_count_max;
        }
        break;
    default:
        item.is_broken = false;
        if (header.type == 'F') item.function = function_of(body);
        break;
    }
    look_up_names(session.client, session.record, session.work(), item);
}

request_message decode_message_head(const client& client, const session_record& record,
                                    const session_work& work, protocol::frame_header header)
{
    request_message item;
    item.type = header.type;
    item.total = static_cast<std::uint32_t>(header.total());
    const auto head = client.input.bytes().subspan(protocol::frame_header::size);
    if (header.type == 'F') {
        item.function = function_of(head);
        return item;
    }
    const std::string_view text{reinterpret_cast<const char*>(head.data()), head.size()};
    const auto first_end = text.find('\0');
    if (first_end == std::string_view::npos) return item;
    item.name_bytes = static_cast<std::uint32_t>(first_end);
    if (header.type == 'P') {
        auto statement = std::make_shared<prepared_statement>();
        statement->id = client.worker.statement_ids.next();
        statement->name = significant_part(text.substr(0, first_end));
        const auto sql = text.substr(first_end + 1);
        statement->text = runtime::log::beginning_of(sql.substr(0, sql.find('\0')));
        statement->is_cut = true;
        if (item.name_bytes > 0) note_conflict(record, work, item, statement->name);
        item.statement = std::move(statement);
    } else if (const auto bind = protocol::read_bind_names(head); bind && header.type == 'B') {
        item.names_portal = true;
        item.name = significant_part(bind->portal);
        item.portal_hash = portal_hash_of(item.name);
        item.statement = statement_named(record, work, bind->statement);
        note_bind_formats(item.statement, *bind, head);
        if (!item.statement) item.make_extra().unknown_name = significant_part(bind->statement);
    }
    return item;
}

bool is_for_command(const session_work& work, const request_message& item)
{
    const bool is_command = item.statement && item.statement->is_command();
    if (!item.names_portal || (item.type == 'B' && (is_command || item.name.empty())))
        return is_command;
    const auto* const opened = work.portals.find(item.name);
    return opened && opened->command;
}

void save_statement_name(session_work& work, const request_message& item)
{
    const bool is_parse = item.type == 'P' && item.statement;
    const bool is_close = item.type == 'C' && !item.names_portal;
    if (is_parse || is_close)
        work.names.keep(is_parse ? std::string_view{item.statement->name} : item.name);
}

void apply_message(session_work& work, const request_message& item)
{
    if (item.is_broken) return;
    switch (item.type) {
    case 'P':
        // The server will reject a duplicate name, and skip the rest of the request.
        if (!item.statement || item.extra().conflict) break;
        work.names.make(item.statement);
        break;
    case 'B':
        if (!item.names_portal) break;
        work.portals.keep('B', item.name);
        work.portals.open(item.name, item.bound_statement());
        break;
    case 'C':
        if (item.names_portal) {
            work.portals.keep('C', item.name);
            work.portals.close(item.name);
        } else {
            work.names.close(item.name);
        }
        break;
    default: break;
    }
}

bool changes_session_state(const session_record& record, const request_message& item)
{
    if (item.type != 'E' || !item.facts()) return false;
    const auto& facts = item.facts()->first();
    switch (facts.kind) {
    case statement_kind::prepare:
    case statement_kind::deallocate: return true;
    case statement_kind::commit:
    case statement_kind::prepare_transaction:
    case statement_kind::rollback:
    case statement_kind::rollback_to_savepoint: return record.settings.has_uncommitted();
    default: return facts.change != routing::setting_change::none;
    }
}

bool has_pending_state_change(session_work& work, const server_connection& server)
{
    if (work.progress.has_pending_state_change() &&
        (server.ledger.is_settled() || server.ledger.is_skipping()))
        work.progress.confirm_state_change();
    return work.progress.has_pending_state_change();
}

bool is_renamed(const request_message& item)
{
    if (!item.statement || item.statement->shared_name.empty()) return false;
    if (item.type == 'P') return !item.extra().conflict;
    return item.type == 'B' || (item.type == 'D' && !item.names_portal);
}

const prepared_statement* required_statement(const request_message& item)
{
    if (item.type == 'B' || (item.type == 'D' && !item.names_portal)) return item.statement.get();
    return item.type == 'P' ? item.extra().conflict.get() : nullptr;
}

const std::string& required_statement_name(const request_message& item)
{
    return item.type == 'P' ? item.extra().conflict->name : item.statement->link_name();
}

prepared_ptr bind_settings(session_state& session, const prepared_statement& statement,
                           std::span<const std::byte> bind)
{
    // In SJIS and similar encodings, a byte of a character may look like a backslash. The values of
    // a statement are recorded with one encoding, so its text must not need another one.
    const auto& current = session.record.settings.text_settings_now();
    const bool accepts_non_ascii =
        session.client.text_rules.ascii_safe_encoding &&
        with_lexical_settings(current, statement.text, statement.text_settings) == current;
    const auto& facts = *statement.facts;
    const auto& types = statement.declared_types;
    const auto parameters = protocol::read_bind_parameters(bind);
    std::vector<routing::bound_value> values;
    values.reserve(parameters.size());
    bool can_quote = true;
    for (const auto& each : parameters) {
        const auto type = values.size() < types.size() ? types[values.size()] : 0;
        values.push_back({.bytes = each.bytes, .is_binary = each.is_binary, .type = type});
        can_quote = can_quote && (accepts_non_ascii ||
                                  std::ranges::none_of(each.bytes.value_or(""), routing::is_high));
    }

    const auto& calls = facts.first().set_config_calls;
    std::vector<routing::assignment> assignments;
    if (facts.if_assigned && can_quote) assignments = routing::assignments_of(calls, values);
    auto bound = std::make_shared<prepared_statement>(statement);
    if (!assignments.empty()) {
        bound->facts = facts.if_assigned;
        bound->bound_assignments = std::move(assignments);
        return bound;
    }
    const auto is_local = [&values](const auto& call) { return routing::is_local(call, values); };
    auto computed = routing::computed_custom_names(calls, values);
    const auto& variant = computed.are_all && can_quote ? facts.if_named : facts.if_local;
    if (variant && std::ranges::all_of(calls, is_local)) bound->facts = variant;
    bound->bound_names = std::move(computed.names);
    return bound->facts == statement.facts && bound->bound_names.empty() ? nullptr : bound;
}

bool needs_internal_describe(const request_message& item, std::span<const std::byte> following)
{
    if (item.type != 'P' || !item.statement || !item.statement->infers_types) return false;
    if (item.extra().conflict) return false;
    const auto next = protocol::whole_message(following);
    if (!next) return true;
    const auto& name = item.statement->name;
    // Drivers run a one-off statement unnamed and with text parameters. Add no Describe to that.
    if (next->type == 'B') return !name.empty() || !binds_unnamed_with_text(next->body);
    if (next->type != 'D') return true;
    const auto described = protocol::read_describe(next->body);
    return !described || described->kind != 'S' || described->name != name;
}

void note_bind_formats(const prepared_ptr& statement, const protocol::bind_names& names,
                       std::span<const std::byte> body)
{
    if (!statement || !statement->infers_types) return;
    statement->inferred.on_bind(body.subspan(names.portal.size() + names.statement.size() + 2),
                                statement->declared_types);
}

void learn_parameter_types(const client& client, const prepared_statement& statement,
                           std::span<const std::byte> description)
{
    if (!statement.infers_types) return;
    // A defined name may be moved to a logical copy.
    const bool have_same_oids =
        !client.is_defined() &&
        client.settings->backend_clustering_mode != config::clustering_mode::logical_replication;
    statement.inferred.learn(description, statement.declared_types, have_same_oids);
}

void on_parameter_description(session_state& session, server_connection& server,
                              const protocol::step& reply, std::span<const std::byte> description)
{
    const auto described =
        session.work().pending.find(reply, protocol::expected_kind::describe_statement);
    if (!described || !described->infers_types) return;
    const auto& statement = *described;
    learn_parameter_types(session.client, statement, description);
    // A description of many thousands of parameters is streamed, so its types are not recorded.
    if (!statement.inferred.are_known()) pin(session, "a long statement");
    const auto entry = server.statements.find(statement.link_name());
    if (entry != server.statements.end() && entry->second.id == statement.id)
        entry->second.types = statement.inferred.hash();
}

bool is_large_object_function(std::uint32_t function)
{
    constexpr auto oids = std::to_array<std::uint32_t>(
        {715, 764, 765, 767, 952, 953, 954, 955, 956, 957, 958, 964, 1004, 3170, 3171, 3172});
    static_assert(std::ranges::is_sorted(oids));
    return std::ranges::binary_search(oids, function);
}

}  // namespace pgtorii::core
