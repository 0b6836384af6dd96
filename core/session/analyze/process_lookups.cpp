#include "core/session/analyze/process_lookups.hpp"

#include "core/session/worker/session_census.hpp"
#include "protocol/client_messages.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

std::optional<std::uint32_t> integer_of(const protocol::bind_parameter& parameter)
{
    if (!parameter.bytes) return std::nullopt;
    const auto bytes = *parameter.bytes;
    if (!parameter.is_binary) return routing::read_integer(bytes);
    if (bytes.size() != 2 && bytes.size() != 4 && bytes.size() != 8) return std::nullopt;
    std::uint64_t value = 0;
    for (const char c : bytes) value = value << 8U | static_cast<unsigned char>(c);
    const bool is_negative = value >> (8 * bytes.size() - 1) != 0;
    if (is_negative || !std::in_range<std::uint32_t>(value)) return std::nullopt;
    return static_cast<std::uint32_t>(value);
}

}  // namespace

std::string text_with_process_ids(const session_record& record, const routing::query_facts& facts,
                                  const routing::statement_facts& statement, std::string_view sql)
{
    if (!routing::may_use_process_ids(statement)) return {};
    if (statement.kind != routing::statement_kind::execute) {
        return std::string{sql.substr(
            statement.text_offset, statement.text_length > 0 ? statement.text_length : sql.size())};
    }
    const auto prepared = facts.is_multi() ? nullptr : record.prepared.find(statement.name);
    if (!prepared || !prepared->facts) return {};
    const auto& content = prepared->is_sql ? prepared->facts->first().inner : prepared->facts;
    if (!content || !routing::may_use_process_ids(content->first())) return {};
    return routing::inline_arguments(sql, prepared->query());
}

void look_up_sessions(const client& client, session_work& work,
                      const routing::process_id_uses& uses, process_arguments& arguments)
{
    const auto look_up = [&](const routing::integer_operand& operand) {
        const auto named = arguments.value_of(operand).value_or(0);
        const auto found = client.home.services.cancels.find_session(named);
        if (!found) return;
        auto& inquiry = work.use_process_ids().lookups[found->id];
        if (!inquiry) inquiry = ask_session(client.home.services, client.identity(), found->key);
        if (inquiry->session) arguments.sessions.emplace(named, *inquiry->session);
    };
    for (const auto& each : uses.signals) look_up(each.process);
    for (const auto& each : uses.filters) look_up(each.process);
}

void look_up_for_query(const client& client, const session_record& record, session_work& work,
                       std::string_view sql)
{
    process_arguments arguments;
    for (const auto& each : work.request.facts->statements) {
        const auto text = text_with_process_ids(record, *work.request.facts, each, sql);
        if (!text.empty())
            look_up_sessions(client, work, routing::find_process_ids(text), arguments);
    }
    if (awaits_session_lookup(work)) work.request.question = work.request.facts;
}

void look_up_for_bind(const client& client, session_work& work, request_message& item,
                      std::span<const std::byte> body)
{
    const auto& statement = *item.statement;
    if (statement.facts->first().kind != routing::statement_kind::select) return;
    const auto uses = routing::find_process_ids(statement.text);
    process_arguments arguments;
    for (const auto& each : protocol::read_bind_parameters(body))
        arguments.parameters.push_back(integer_of(each));
    look_up_sessions(client, work, uses, arguments);
    if (awaits_session_lookup(work))
        work.request.question = statement.facts;
    else if (arguments.sessions.empty() && uses.backend_pid_calls.empty())
        return;
    auto& portals = work.use_process_ids().portals;
    std::erase_if(portals, [](const auto& each) { return each.first.expired(); });
    item.make_extra().bound = std::make_shared<prepared_statement>(statement);
    portals[item.bound_statement()].arguments = std::move(arguments);
}

bool awaits_session_lookup(const session_work& work)
{
    return work.process_ids && std::ranges::any_of(work.process_ids->lookups, [](const auto& each) {
               return !each.second->is_answered;
           });
}

}  // namespace pgtorii::core
