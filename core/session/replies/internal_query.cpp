#include "core/session/replies/internal_query.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/replies.hpp"

namespace pgtorii::core {

using runtime::task;

task<bool> finish_internal(query_parts session, server_link& link)
{
    auto& client = session.client();
    auto& own = session.work().own;
    own.has_failed = false;
    own.value.clear();
    own.error.reset();
    bool goes_on = pump_internal(session, link);
    while (goes_on && !link.ledger.is_idle()) {
        client.note(co_await client.wait());
        // A client that has gone is no reason to stop while its links are being given back.
        const bool is_late = client.is_served ? client.is_gone : client.is_timed_out();
        goes_on = !client.is_ending && !is_late && pump_internal(session, link);
    }
    if (!goes_on) link.is_spoiled = true;
    co_return goes_on && !own.has_failed;
}

task<bool> run_internal(query_parts session, server_link& link, std::string_view sql)
{
    send_internal_query(session.home(), link, sql);
    co_return co_await finish_internal(session, link);
}

}  // namespace pgtorii::core
