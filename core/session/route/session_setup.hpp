#pragma once

#include "core/session/parts/session_state.hpp"

// Spares the primary the SETs with which applications begin each session, for
// load_balance_driver_transactions. Until the session first writes, they run on its standby. The
// primary gets them by the usual replay, if it is ever needed.

namespace pgtorii::core {

/// Returns true between transactions, until the session first writes.
inline bool is_setting_up(const session_state& session)
{
    return session.client.settings->load_balance_driver_transactions &&
           !session.record.tracker.has_session_written() && session.transaction.status() == 'I';
}

/// Sends a request to the session's standby if it is a SET that every server accepts alike.
void route_setup(session_state& session, const request_framing& framing, request_route& route);

}  // namespace pgtorii::core
