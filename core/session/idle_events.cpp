#include "core/session/idle_events.hpp"

#include "core/session/checkout/release.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/parts/connections.hpp"

#include <chrono>
#include <utility>

namespace pgtorii::core {

namespace {

/// Forwards a server's asynchronous messages. Returns false if the connection is lost.
bool read_idle_connection(session_state& session, server_link& link)
{
    auto& internal = session.work().internal;
    bool is_alive = !session.checkout.is_dead(link) && link.flush();
    while (is_alive && link.transport.is_readable() && session.client.output.is_empty()) {
        internal.set_reading(!link.ledger.is_idle());
        const auto& error = session.work().lost_error;
        const auto* const earlier = error.get();
        is_alive = read_replies(session, link);
        internal.set_reading(false);
        // Do not wait for the close: the loss of another connection meanwhile would clear the
        // error.
        if (error && error.get() != earlier && !error->sqlstate.starts_with("57P0")) return false;
    }
    return is_alive;
}

/// Handles the loss of an idle session's connection. Returns false if the session must end.
bool handle_idle_connection_loss(session_state& session, server_link& link)
{
    auto& work = session.work();
    // The primary may have changed or be down, so the node with the session's state counts too.
    const bool is_main =
        &link == session.checkout.main_connection() || link.node() == session.pinning.state_node();
    if (link.input.is_forwarding()) {
        link.residue.add(residue::broken);
        return false;  // an error cannot follow a partly forwarded message
    }
    const int node = link.node();
    auto situation = loss_between_requests(session, is_main);
    situation.is_terminated_by_admin =
        work.lost_error && !work.lost_error->sqlstate.starts_with("57P0");
    if (loss_of(situation) == loss::session_ends) {
        if (!session.client.is_gone)
            session.client.send_fatal(
                work.lost_error ? *work.lost_error
                                : state_lost_error(session.checkout, session.pinning, node));
        link.residue.add(residue::broken);
        return false;
    }
    if (loss_of(situation) == loss::rolled_back) {
        session.cluster().request_health_check(node);
        lose_idle_transaction(session, link);
        return true;
    }
    // No work was in progress, so the next statement simply gets a new connection.
    if (!work.lost_error) session.cluster().request_health_check(node);
    drop_connection(session, link);
    if (is_main) session.pinning.unpin();  // nothing is left that a pin could protect
    return true;
}

}  // namespace

bool handle_idle_events(session_state& session)
{
    auto& links = session.checkout.links;
    session.client.wants_cancel = false;  // there is no statement to cancel
    for (std::size_t i = 0; i < links.size();) {
        auto& link = *links[i];
        const bool is_alive = read_idle_connection(session, link);
        if (is_alive && !must_close_connection(session, link)) {
            ++i;
            continue;
        }
        if (is_alive) {
            if (session.checkout.balanced_node == link.node()) session.checkout.balanced_node = -1;
            drop_connection(session, link);
        } else if (!handle_idle_connection_loss(session, link)) {
            return false;
        }
    }
    return true;
}

}  // namespace pgtorii::core
