#include "core/session/checkout/implicit_state.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/replies/internal_query.hpp"
#include "routing/catalog/queries.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

runtime::task<> rule_out_implicit_state(session_state& session, server_link& link)
{
    auto& client = session.client;
    const auto& checkout = session.checkout;
    if (checkout.shares_connections() || checkout.links.size() > 1 ||
        client.settings->pin_unknown_functions == config::unknown_function_policy::trust ||
        client.catalog().has_no_implicit_state_since(session.pinning.last_request_at()) ||
        needs_effect_analysis(client, checkout))
        co_return;
    const auto began = clock::now();
    const auto code = co_await run_internal(session, link, routing::queries::implicit_state,
                                            query_purpose::state_check);
    if (link.is_broken() || client.is_over()) co_return;

    if (code && code.value().empty()) co_return client.catalog().note_no_implicit_state(began);
    client.end_session(
        {.sqlstate = "57P01",
         .message = "terminating connection because its server connection was replaced",
         .detail =
             code
                 ? fmt::format("The code of {} may have left session state there.", code.value())
                 : "Could not find out whether a trigger or a view has left session state there."});
}

}  // namespace pgtorii::core
