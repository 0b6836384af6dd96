#include "core/session/analyze/parameter_types.hpp"

#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "protocol/byte_reader.hpp"

namespace pgtorii::core {

namespace {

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
    const bool have_same_oids =
        client.settings->backend_clustering_mode != config::clustering_mode::logical_replication;
    statement.inferred.learn(description, statement.declared_types, have_same_oids);
}

void on_parameter_description(session_state& session, server_link& link,
                              const protocol::step& reply, std::span<const std::byte> description)
{
    const auto described =
        session.work().pending.find(reply, protocol::expected_kind::describe_statement);
    if (!described || !described->infers_types) return;
    const auto& statement = *described;
    learn_parameter_types(session.client, statement, description);
    // A description of many thousands of parameters is streamed, so its types are not recorded.
    if (!statement.inferred.are_known()) pin(session, "a long statement");
    const auto entry = link.statements.find(statement.link_name());
    if (entry != link.statements.end() && entry->second.id == statement.id)
        entry->second.types = statement.inferred.hash();
}

}  // namespace pgtorii::core
