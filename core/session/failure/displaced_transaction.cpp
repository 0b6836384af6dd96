#include "core/session/failure/displaced_transaction.hpp"

#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"

namespace pgtorii::core {

bool may_move_transaction(const session_state& session)
{
    const auto& work = session.work();
    const auto& tracker = session.record.tracker;
    if (!work.reads.is_replayable() || tracker.status() != 'T') return false;
    const auto level = tracker.traits().transaction_isolation;
    // The defaults of the role and the database are checked on the next primary, but this server's
    // own default must be checked here.
    const auto& nodes = session.cluster().view->nodes;
    const auto node = static_cast<std::size_t>(session.transaction.node());
    const bool may_be_read_committed = level == routing::isolation::read_committed ||
                                       (level == routing::isolation::unspecified &&
                                        node < nodes.size() && !nodes[node].has_strict_isolation);
    return may_be_read_committed && !tracker.modes().has_snapshot && !work.portals.has_named() &&
           !session.pinning.is_pinned() && !has_unmovable_state(session) &&
           !has_unknown_state(session.checkout, session.effects) &&
           session.record.settings.is_certain();
}

void drop_at_checkout(session_state& session, server_link& link)
{
    if (session.transaction.status() != 'I' && !may_move_transaction(session))
        session.work().reads.forbid_replay();
    drop_connection(session, link);
}

void displace_transaction(session_state& session, int node)
{
    // One of the standbys may be the next primary.
    for (const auto& each : session.checkout.links) {
        if (!each->residue.has(residue::read_transaction)) continue;
        roll_back_on_standby(session.home(), *each);
        session.work().portals.lose({.node = each->node()});
    }
    session.work().reads.note_loss(node);
    session.transaction.displace();
    session.writes.forget();
}

}  // namespace pgtorii::core
