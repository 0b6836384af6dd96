#include "core/session/checkout/inline_reset.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "protocol/writer.hpp"
#include "routing/effects/statement_effects.hpp"

#include <algorithm>
#include <initializer_list>
#include <string_view>

namespace pgtorii::core {

namespace {

/// Queues the reset as a transaction of its own.
void queue_separate_reset(server_link& link, internal_messages& out)
{
    for (const std::string_view sql :
         {"BEGIN", "RESET SESSION AUTHORIZATION", "RESET ROLE", "RESET ALL", "COMMIT"})
        out.parse({}, sql).bind({}, {}).execute({});
    out.close_statement({});
    link.statements.erase(std::string{});
    link.may_have_odd_settings = false;
}

/// Queues the reset as the start of the request's transaction.
void queue_prepared_reset(server_link& link, internal_messages& out)
{
    for (const auto& [name, sql] : reset_statements()) {
        if (auto& entry = link.statements[name]; entry.id != catalog_statement) {
            out.close_statement(name).parse(name, sql);
            entry = {.id = catalog_statement};
        }
        out.bind({}, name).execute({});
    }
}

/// Returns true if the request could notice the prepared statements of the reset.
bool may_notice_reset_statements(const session_record& record,
                                 const routing::statement_facts& statement)
{
    return statement.effects_unknown || statement.lists_statements || statement.runs_texts ||
           std::ranges::any_of(reset_statements(), [&record](const auto& each) {
               return record.prepared.find(each.name) != nullptr;
           });
}

/// Returns true if the reset may be part of the request's transaction, which costs far less. Only
/// an error then undoes it, and nothing must read the session's state from the server afterwards.
bool may_reset_in_transaction(session_state& session, const server_link& link)
{
    using routing::statement_effects;
    const auto& facts = session.work().request.facts;
    if (link.may_have_odd_settings || session.transaction.status() != 'I' || !facts ||
        facts->is_multi() || session.effects.facts_may_be_stale())
        return false;
    const auto& statement = facts->first();
    return (statement.kind == routing::statement_kind::select || routing::writes_rows(statement)) &&
           !may_notice_reset_statements(session.record, statement) &&
           !possible_effects(session, facts, session.is_main(link))
                .leaves(~unsigned{statement_effects::sequence_values});
}

/// Returns true for one statement before which pgtorii sends no Sync of its own.
bool is_plain_query(const routing::query_facts& facts)
{
    return facts.is_self_contained ||
           (!facts.is_multi() && facts.first().kind == routing::statement_kind::select &&
            !facts.uses_process_ids && facts.first().executed.empty());
}

/// Returns true if RESET ALL gives the connection the client's application_name.
bool keeps_application_name(const client& client, const server_link& link)
{
    return link.application_name == client.application_name() &&
           std::ranges::none_of(link.parameters, [&link](const auto& at_login) {
               return at_login.first == "application_name" &&
                      at_login.second != link.application_name;
           });
}

}  // namespace

bool may_reset_inline(session_state& session, const request_framing& framing,
                      const server_link& link)
{
    if (link.settings_version != server_link::unknown_version) return false;
    const auto& work = session.work();
    const bool is_single = framing.type == request_framing::kind::query
                               ? is_plain_query(*work.request.facts)
                               : work.request.is_single_statement;
    auto& settings = session.record.settings;
    return is_single && framing.is_whole && link.status == 'I' &&
           !session.transaction.is_in_request() && !link.residue.has(residue::foreign_plans) &&
           settings.is_certain() && !settings.has_uncommitted() &&
           session_settings::are_equal(settings.link_settings(), {}) &&
           session_settings::is_only_unknown(link.settings) &&
           keeps_application_name(session.client, link);
}

void queue_reset(session_state& session, server_link& link)
{
    const bool is_in_transaction = may_reset_in_transaction(session, link);
    internal_messages out{session.home(), link, consumer::prelude};
    if (is_in_transaction)
        queue_prepared_reset(link, out);
    else
        queue_separate_reset(link, out);
    out.queue();
    link.settings = nullptr;
    link.settings_version = session.record.settings.version();
    session.work().progress.has_sent_reset = true;
    session.work().progress.is_reset_undoable = is_in_transaction;
}

}  // namespace pgtorii::core
