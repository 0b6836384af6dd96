// A server with which TLS verification fails has answered, and its open connections work. As
// certificates are often issued together, and so expire together, it counts as failed only if a
// server with a lasting certificate can stand in for it.

#include "ha/monitor/cluster_state.hpp"

#include "core/runtime/tls/tls_error.hpp"

#include <algorithm>

namespace pgtorii::ha {

/// Turns a failed verification into a rejected login, unless another server can stand in.
void cluster_state::note_trust(record& node, observation& seen, moment when) const
{
    if (seen.verdict != verdict::absent ||
        runtime::verdict_of(seen.failure).who == runtime::tls_blame::nobody) {
        node.untrusted_since.reset();
        return;
    }
    if (!node.untrusted_since) node.untrusted_since = when.now;
    const bool is_dispensable = std::ranges::any_of(
        records_, [&](const record& other) { return can_stand_in(other, node, when); });
    if (node.has_facts && !node.is_down && !is_dispensable) seen.verdict = verdict::refused;
}

bool cluster_state::can_stand_in(const record& other, const record& untrusted, moment when) const
{
    // An earlier answer proves nothing: the CA or pgtorii's own certificate may have changed since.
    if (other.look.found != verdict::answered || other.look.begun < *untrusted.untrusted_since ||
        is_detached(other) || !other.facts.has_lasting_certificate(when.wall))
        return false;
    if (is_raw() || untrusted.config.id != decided_.primary || !other.facts.in_recovery)
        return true;
    const auto& standby = decided_.node(other.config.id);
    return config_.failover.promotes() && !decided_.is_paused &&
           other.config.failover_priority > 0 && !other.config.disallow_failover &&
           standby.history == node_history::current &&
           (!decided_.sync.is_owned || standby.sync == sync_role::member);
}

/// Returns true if the node has not been probed since another one failed verification.
bool cluster_state::awaits_trust_probe(const record& node) const
{
    return std::ranges::any_of(records_, [&node](const record& other) {
        return &other != &node && other.untrusted_since > node.look.begun;
    });
}

}  // namespace pgtorii::ha
