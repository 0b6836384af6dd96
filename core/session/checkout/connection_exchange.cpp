#include "core/session/checkout/connection_exchange.hpp"

#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/failure/displaced_transaction.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/transaction_replay.hpp"

namespace pgtorii::core {

using runtime::task;

namespace {

/// Replays the session's state, and a transaction that has run only settings, on a new connection.
task<bool> repeat_transaction(session_state& session, server_link& link)
{
    if (!co_await replay_session_state(session, link)) co_return false;
    if (session.transaction.status() != 'E') co_return co_await replay_transaction(session, link);
    co_return co_await begin_failed_transaction(
        session, link, "this transaction has failed on another connection");
}

}  // namespace

task<server_link*> avoid_foreign_settings(session_state& session, server_link& link)
{
    auto& checkout = session.checkout;
    const int node = link.node();
    // A standby holds no state of a transaction except the portals that were opened there.
    const bool is_replaceable = node != checkout.main_node()
                                    ? link.status == 'I' || !needs_portal_on(session.work(), node)
                                    : link.status == 'I' && session.transaction.status() == 'I' &&
                                          !must_keep_connection(session, link);
    if (is_replaceable) {
        checkout.log_foreign_settings();
        drop_connection(session, link);
        co_return nullptr;
    }
    if (!has_run_only_settings(session, link)) {
        session.record.custom_names.add_all(link.custom_names);
        co_return &link;
    }
    checkout.log_foreign_settings();
    drop_at_checkout(session, link);
    session.transaction.change_connection();
    const auto outcome = co_await checkout.obtain(node, false, false);
    auto* const other = checkout.connection_to(node);
    const bool is_open = outcome.what == opening::outcome::ready && other;
    if (is_open && co_await repeat_transaction(session, *other)) co_return other;
    if (other) drop_at_checkout(session, *other);
    co_return nullptr;
}

}  // namespace pgtorii::core
