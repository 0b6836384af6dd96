#include "core/session/session_report.hpp"

#include "core/session/parts/connections.hpp"
#include "core/session/parts/statement_statistics.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>

namespace pgtorii::core {

namespace {

/// Returns true if session state will keep the session on its server. A state check that is due may
/// still find that there is none.
bool has_lasting_state(const session_state& session, const session_facts& facts)
{
    const auto& pins = session.pinning;

    if (pins.state_description().empty() || session.channels.is_pin_brief()) return false;
    if (facts.activity == session_activity::leaving) return false;
    if (session.checkout.shares_connections())
        return facts.activity == session_activity::idle || pins.is_permanent();
    return pins.has_state() || (has_unmovable_state(session) && !pins.is_check_due());
}

/// Reports what keeps the session on a server, for commands that wait for it to leave.
void report_pinning(const session_state& session, session_facts& facts)
{
    if (!session.client.is_logged_in || session.checkout.links.empty()) return;
    const int state_node = has_unmovable_state(session) ? session.pinning.state_node() : -1;
    if (session.transaction.status() != 'I') {
        facts.bound_node = session.transaction.node();
        facts.bound_by = bound_by_transaction;
    } else if (session.transaction.is_in_request()) {
        const bool may_use_primary =
            session.work().progress.is_segmented() ||
            session.work().progress.node() == session.transaction.request_node();
        facts.bound_node =
            may_use_primary ? session.transaction.request_node() : session.work().progress.node();
        // State stays on the primary while a standby serves a read.
        if (state_node >= 0) facts.bound_node = state_node;
        facts.bound_by = bound_by_statement;
    } else if (state_node >= 0 || session.pinning.is_pinned()) {
        facts.bound_node = state_node >= 0 ? state_node : session.checkout.links.front()->node();
        facts.bound_by = bound_by_statement;
    }
    if (facts.bound_node >= 0 && has_lasting_state(session, facts))
        facts.bound_by = session.pinning.state_description();
}

session_wait wait_of(const session_state& session, session_activity activity)
{
    const auto& client = session.client;
    if (session.checkout.waits_since()) return session_wait::pool;
    if (session.checkout.paused_since() != clock::time_point{}) return session_wait::pause;
    const bool has_request = activity == session_activity::serving && !client.is_replication &&
                             client.output.is_empty() && !client.input.is_empty();
    return has_request && !session.transaction.is_in_request() && !client.wants_console()
               ? session_wait::server
               : session_wait::none;
}

/// Adds what the session waits for or holds, and for how long.
void report_pool_use(const session_state& session, session_facts& facts)
{
    const auto& client = session.client;
    const auto now = session.now();
    facts.wait = wait_of(session, facts.activity);
    if (facts.wait != session_wait::none && facts.activity == session_activity::serving &&
        !session.transaction.is_in_request())
        facts.statement = unsent_text(client, session.record).substr(0, kept_statement_bytes);
    facts.has_pool_slot = session.checkout.has_slot();
    facts.has_only_standbys = !session.checkout.has_primary_slot();
    facts.pool_id = reinterpret_cast<std::uintptr_t>(client.pool.get());
    if (const auto* const why = session.pinning.listed_reason()) facts.pin_reason = why;
    const auto& idle = session.idle_time;
    facts.state_time = now - (idle.is_counting() ? idle.since() : client.state_since);
    for (const auto& link : session.checkout.links) {
        if (link->leased_at != clock::time_point{})
            facts.hold_time = std::max(facts.hold_time, now - link->leased_at);
    }
    if (client.is_served && session.transaction.status() != 'I' &&
        session.work().transaction_began != clock::time_point{})
        facts.transaction_time = now - session.work().transaction_began;
    // A transaction keeps its pool slot when its server is lost.
    if (facts.has_pool_slot && session.checkout.links.empty())
        facts.hold_time = std::max(facts.transaction_time, facts.state_time);
    const bool has_left_statement =
        facts.activity == session_activity::idle_in_transaction ||
        (facts.activity == session_activity::leaving && !facts.links.empty());
    // No server has seen a deferred BEGIN.
    if (has_left_statement && session.work().progress.node() >= 0)
        facts.last_statement = session.work().running_statement();
}

}  // namespace

session_facts facts_of(const session_state& session)
{
    session_facts facts{.pid = session.client.pid,
                        .activity = session_activity::serving,
                        .began_at = wall_time_of(session.client.began),
                        .user = std::string{session.client.user()},
                        .database = std::string{session.client.database()},
                        .login_user = std::string{session.client.login_user()},
                        .login_database = std::string{session.client.login_database()},
                        .application_name = std::string{session.client.application_name()},
                        .client_host = session.client.peer_name(),
                        .client_port = session.client.peer_port,
                        .idle_duration = {},
                        .client_idle_limit = session.client.settings->client_idle_limit,
                        .balanced_node = session.checkout.balanced_node,
                        .links = {},
                        .statement = {}};
    if (!session.client.is_logged_in) {
        facts.activity = session_activity::logging_in;
    } else if (!session.client.has_cancel_key) {
        facts.activity = session_activity::leaving;
    } else if (session.idle_time.is_counting()) {
        facts.activity = session.transaction.is_open() ? session_activity::idle_in_transaction
                                                       : session_activity::idle;
        facts.idle_duration = std::chrono::duration_cast<std::chrono::seconds>(
            session.now() - session.idle_time.since());
    }
    for (const auto& link : session.checkout.links) facts.links.push_back(link->facts());
    if (session.checkout.sequences.has_reservation())
        session.cluster().idle.list_kept(*session.client.pool, session.client.identity(),
                                         facts.links);
    const bool is_held = session.checkout.paused_since() != clock::time_point{};
    if (const auto* const waits = session.checkout.waits_since(); waits || is_held) {
        const auto since = is_held ? session.checkout.paused_since() : *waits;
        facts.turn_wait =
            std::chrono::duration_cast<std::chrono::microseconds>(session.now() - since);
    }
    if (facts.activity == session_activity::serving && session.transaction.is_in_request()) {
        facts.statement = unanswered_text(session.work());
        facts.statement_node = session.work().progress.node();
    }
    report_pinning(session, facts);
    report_pool_use(session, facts);
    return facts;
}

}  // namespace pgtorii::core
