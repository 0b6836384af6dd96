#include "core/session/checkout/lasting_state.hpp"

#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/replies/internal_query.hpp"
#include "routing/catalog/queries.hpp"

namespace pgtorii::core {

using runtime::task;

task<> discover_lasting_state(session_state& session, server_connection& server)
{
    const bool has_run_code = server.residue.has(residue::names_by_code) ||
                              server.residue.has(residue::names_by_triggers);
    const auto known = co_await discover_custom_settings(session, server);
    if (!has_run_code || (known && !known->has_dblink) ||
        server.residue.has(residue::dblink_connection))
        co_return;
    if (known) {
        const auto has_connection = co_await run_internal(
            session, server, routing::queries::dblink_connections, query_purpose::state_check);
        if (has_connection.value() == "off") co_return;
    }
    server.residue.add(residue::dblink_connection);
}

task<bool> check_after_discard(session_state& session)
{
    session.effects.confirm_code();
    for (std::size_t i = 0; i < session.checkout.connections.size(); ++i)
        co_await discover_lasting_state(session, *session.checkout.connections[i]);
    co_return true;
}

}  // namespace pgtorii::core
