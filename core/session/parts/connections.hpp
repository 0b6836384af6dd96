#pragma once

#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/request/standby_error.hpp"
#include "protocol/byte_reader.hpp"

// Holds helpers that combine a session's server connections with its other parts.

namespace pgtorii::core {

/// Returns true unless the session's connection to the primary is proven to have only state that
/// can be replayed. Only then may the session release, exchange or outlive that connection.
inline bool has_unmovable_state(const session_state& session)
{
    return session.checkout.is_exclusive || session.pinning.may_have_state() ||
           session.record.tracker.is_pinned() ||
           !session.record.settings.is_certain_after_rollback();
}

/// Returns true if the session must not give up `link` of its own accord. In session pooling, that
/// also spares what trusted functions (pin_unknown_functions) may have set.
inline bool must_keep_connection(const session_state& session, const server_link& link)
{
    return has_unmovable_state(session) ||
           (!session.checkout.shares_connections() && link.residue.has(residue::names_by_code));
}

/// Returns true if the session's settings must be replayed before a statement may run on `link`.
inline bool lacks_settings(const session_record& record, const checkout& checkout,
                           const server_link& link)
{
    return !checkout.is_exclusive && link.settings_version != record.settings.version();
}

/// Returns the connection to the standby that has joined the transaction block, or null.
inline server_link* joined_connection(const checkout& checkout)
{
    for (const auto& link : checkout.links) {
        if (link->residue.has(residue::read_transaction)) return link.get();
    }
    return nullptr;
}

/// Rolls back a standby's part of the transaction. The standby joins again at the next read.
inline void leave_standby(session_state& session)
{
    auto* const standby = joined_connection(session.checkout);
    if (!standby || standby->ledger.awaits_sync()) return;
    roll_back_on_standby(session.home(), *standby);
    session.work().portals.lose({.node = standby->node()});
}

/// Builds the ReadyForQuery that ends a request, unless pgtorii has inserted the request's Sync.
inline void add_ready(session_state& session)
{
    if (session.stream.end_request(!session.client.last_sqlstate().empty()))
        session.home().replies.ready_for_query(session.transaction.status());
}

/// Ends a request whose ReadyForQuery no server provides, and sends the replies that have been
/// built.
inline void send_ready(session_state& session)
{
    add_ready(session);
    auto& work = session.work();
    if (!work.held.is_held_for(held_replies::barrier)) return session.client.send_replies();
    work.held.add(protocol::as_text(session.home().replies.take()));
}

/// Closes a server connection of the session, whose portals are then lost.
inline void drop_connection(session_state& session, server_link& link)
{
    portal_loss loss{.node = link.node()};
    if (const auto server_error = std::move(session.work().lost_error)) {
        loss.cause = server_error->message;
        loss.is_recovery_conflict =
            classify_standby_error(server_error->sqlstate) == standby_error::conflict;
    }
    session.work().portals.lose(std::move(loss));
    session.checkout.drop(link);
    session.client.is_mid_message = session.checkout.has_partial_reply();
}

}  // namespace pgtorii::core
