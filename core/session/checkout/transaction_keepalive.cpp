#include "core/session/checkout/transaction_keepalive.hpp"

#include "core/session/checkout/deferred_transaction.hpp"
#include "core/session/parts/internal_messages.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::chrono::milliseconds keepalive_interval{200};

/// Returns null unless the primary has begun the transaction and can take a message.
server_link* waiting_primary(connection_parts session)
{
    if (session.transaction().status() == 'I' || session.transaction().is_gone()) return nullptr;
    auto* const link = session.lease().main_link();
    return link && has_begin(*link) && !link->is_lost && !link->is_message_cut ? link : nullptr;
}

}  // namespace

void suspend_idle_timeout(connection_parts session)
{
    auto& work = session.work();
    auto& home = session.home();
    if (session.transaction().is_deferred) {
        begin_during_read(session);
    } else if (!work.deferral_limit) {
        home.loop.arm(work.deferral_limit.emplace(session.client().events, event_deferred),
                      keepalive_interval);
    }
    if (work.deferral_limit && !work.deferral_limit->has_passed()) return;
    auto* const primary = waiting_primary(session);
    if (!primary || std::exchange(work.is_timeout_suspended, true)) return;
    home.replies.flush();
    send_built(home, *primary);
}

void restart_idle_timeout(connection_parts session)
{
    auto& work = session.work();
    const auto now = session.home().loop.now();
    const bool is_due =
        work.is_timeout_suspended ||
        now - std::max(work.transaction_began, work.timeout_restarted) >= keepalive_interval;
    if (!is_due || session.transaction().is_in_unit()) return;
    work.is_timeout_suspended = false;
    work.timeout_restarted = now;
    if (auto* const primary = waiting_primary(session))
        send_internal_sync(session.home(), *primary);
}

}  // namespace pgtorii::core
