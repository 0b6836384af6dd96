#include "core/session/session_report.hpp"

#include <chrono>
#include <string>
#include <string_view>

namespace pgtorii::core {

namespace {

/// What keeps the session on a server: for those who want it to leave.
void report_pinning(report_parts session, session_facts& facts)
{
    if (!session.client().is_logged_in || session.lease().links.empty()) return;

    if (session.transaction().status() != 'I') {
        facts.bound_node = session.transaction().node();
        facts.bound_by = "a transaction";
    } else if (session.transaction().is_in_unit()) {
        const bool may_go_on = session.work().now.is_segmented() ||
                               session.work().now.node() == session.transaction().unit_node();
        facts.bound_node =
            may_go_on ? session.transaction().unit_node() : session.work().now.node();
        // State stays on the primary while a standby serves a read.
        if (session.pinning().has_state()) facts.bound_node = session.pinning().state_node();
        facts.bound_by = "a statement";
    } else if (session.pinning().has_state() || session.pinning().is_pinned()) {
        facts.bound_node = session.pinning().has_state() ? session.pinning().state_node()
                                                         : session.lease().links.front()->node();
        facts.bound_by =
            session.pinning().is_pinned() ? session.pinning().pinned_by() : "session state";
    }
}

}  // namespace

session_facts facts_of(report_parts session)
{
    session_facts facts{.pid = session.client().pid,
                        .activity = session_activity::serving,
                        .began_at = wall_time_of(session.client().began),
                        .user = std::string{session.client().user()},
                        .database = std::string{session.client().database()},
                        .login_user = std::string{session.client().login_user()},
                        .login_database = std::string{session.client().login_database()},
                        .application_name = std::string{session.client().application_name()},
                        .client_host = session.client().peer_name(),
                        .client_port = session.client().peer_port,
                        .idle_duration = {},
                        .client_idle_limit = session.client().settings->client_idle_limit,
                        .balanced_node = session.lease().balanced_node,
                        .links = {},
                        .statement = {}};
    if (!session.client().is_logged_in) {
        facts.activity = session_activity::logging_in;
    } else if (!session.client().has_key) {
        facts.activity = session_activity::leaving;
    } else if (session.idle_time().is_now()) {
        facts.activity = session.transaction().status() == 'I'
                             ? session_activity::idle
                             : session_activity::idle_in_transaction;
        facts.idle_duration = std::chrono::duration_cast<std::chrono::seconds>(
            session.home().loop.now() - session.idle_time().since());
    }
    for (const auto& link : session.lease().links) facts.links.push_back(link->facts());
    const bool is_held = session.lease().held_since() != clock::time_point{};
    if (const auto* const waits = session.lease().waits_since(); waits || is_held) {
        const auto since = is_held ? session.lease().held_since() : *waits;
        facts.turn_wait = std::chrono::duration_cast<std::chrono::microseconds>(
            session.home().loop.now() - since);
    }
    if (facts.activity == session_activity::serving && session.transaction().is_in_unit()) {
        facts.statement = session.work().running_statement();
        facts.statement_node = session.work().now.node();
    }
    report_pinning(session, facts);
    return facts;
}

}  // namespace pgtorii::core
