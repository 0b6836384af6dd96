#include "core/session/checkout/transaction_keepalive.hpp"

#include "core/session/checkout/deferred_transaction.hpp"
#include "core/session/parts/internal_messages.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace pgtorii::core {

namespace {

std::chrono::milliseconds interval_for(const session_record& record, const server_link* primary)
{
    const auto own = record.settings.keepalive().length();
    return primary ? std::min(own, primary->keepalive.length()) : own;
}

bool needs_keepalive(const session_home& home, const session_record& record,
                     const server_link& link)
{
    return home.loop.now() - link.last_request_at >= interval_for(record, &link);
}

/// Returns null unless the primary has begun the transaction and can take a message.
server_link* waiting_primary(session_state& session)
{
    if (session.transaction.status() == 'I' || session.transaction.is_lost()) return nullptr;
    auto* const link = session.checkout.main_connection();
    return link && has_sent_begin(*link) && !link->residue.has(residue::lost) &&
                   link->residue.accepts_messages()
               ? link
               : nullptr;
}

void stop_timeout(session_state& session)
{
    auto* const primary = waiting_primary(session);
    if (!primary || std::exchange(session.work().is_timeout_suspended, true)) return;
    internal_messages{session.home(), *primary}.flush().send();
}

}  // namespace

void suspend_idle_timeout(session_state& session)
{
    const auto& postponed = session.work().postponed;
    if (session.transaction.is_deferred())
        begin_during_read(session);
    else if (!postponed.has_begun())
        (void)session.postpones(interval_for(session.record, session.checkout.main_connection()));
    if (!postponed.is_running()) stop_timeout(session);
}

void suspend_short_timeout(session_state& session)
{
    if (interval_for(session.record, session.checkout.main_connection()).count() == 0 &&
        !session.transaction.is_in_request())
        stop_timeout(session);
}

void suspend_session_timeout(session_home& home, const session_record& record, server_link& primary)
{
    if (needs_keepalive(home, record, primary)) internal_messages{home, primary}.flush().send();
}

void restart_idle_timeout(session_state& session)
{
    // A client that has left may have sent only a part of a message, which nothing must follow.
    if (session.transaction.is_in_request() || session.client.is_over()) return;
    auto& home = session.home();
    auto* const primary = session.checkout.main_connection();
    const bool was_suspended = std::exchange(session.work().is_timeout_suspended, false);
    if (!primary || (!was_suspended && !needs_keepalive(home, session.record, *primary))) return;
    const bool is_idle = session.transaction.status() == 'I' && primary->is_at_rest();
    if (!is_idle && !waiting_primary(session)) return;
    primary->last_request_at = home.loop.now();
    internal_messages{home, *primary}.sync().send();
}

}  // namespace pgtorii::core
