#include "core/session/checkout/inline_reset.hpp"

#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "protocol/writer.hpp"

#include <algorithm>
#include <array>
#include <string_view>

namespace pgtorii::core {

namespace {

/// The transaction block keeps a failure of the request from undoing the reset.
constexpr auto reset_statements = std::to_array<std::string_view>(
    {"BEGIN", "RESET SESSION AUTHORIZATION", "RESET ROLE", "RESET ALL", "COMMIT"});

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

bool may_reset_inline(analysis_access session, const unit& request, const server_link& link)
{
    if (link.settings_version != server_link::unknown_version) return false;
    const auto& work = session.work();
    const bool is_single = request.type == unit::kind::query ? is_plain_query(*work.facts)
                                                             : work.way.is_single_statement;
    auto& settings = session.record().settings;
    return is_single && request.is_whole && link.status == 'I' &&
           !session.transaction().is_in_request() && !link.residue.has(residue::foreign_plans) &&
           settings.is_certain() && !settings.has_uncommitted() &&
           session_settings::are_equal(settings.link_settings(), {}) &&
           session_settings::is_only_unknown(link.settings) &&
           keeps_application_name(session.client(), link);
}

void queue_reset(send_access session, server_link& link)
{
    using protocol::expected_kind;
    static const auto messages = [] {
        protocol::message_buffer out;
        for (const auto sql : reset_statements) out.parse({}, sql).bind({}, {}).execute({});
        return out.close_statement({}).take();
    }();
    link.output.append(messages);
    for (std::size_t i = 0; i < reset_statements.size(); ++i) {
        for (const auto kind : {expected_kind::parse, expected_kind::bind, expected_kind::execute})
            link.ledger.expect(kind, begin_tag, true);
    }
    link.ledger.expect(expected_kind::close, begin_tag, true);
    link.statements.erase(std::string{});
    link.settings = nullptr;
    link.settings_version = session.record().settings.version();
    session.work().now.has_sent_reset = true;
}

}  // namespace pgtorii::core
