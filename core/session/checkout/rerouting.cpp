#include "core/session/checkout/rerouting.hpp"

#include "core/session/checkout/setup_steps.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/displaced_transaction.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/route/router.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::core {

namespace {

/// Reports an error that a server has raised while the session's state was restored. Unless it is
/// due to a cancel request, it is no refusal, and so does not end the session.
void report_server_error(client& client, const protocol::pg_error& error)
{
    if (client.wants_cancel || error.sqlstate == "57014")
        client.refuse(error);
    else
        client.send_error(error);
}

/// Returns true unless the SQLSTATE indicates a failure of the server or the connection.
bool is_statement_error(std::string_view sqlstate)
{
    constexpr std::array<std::string_view, 5> server_failure_classes{"08", "53", "57", "58", "XX"};
    return std::ranges::find(server_failure_classes, sqlstate.substr(0, 2)) ==
           server_failure_classes.end();
}

/// Returns true if a healthy server has rejected the replay of the session's state.
bool has_refused_state(const session_state& session, const server_link& link)
{
    const auto* const error = session.work().internal.last_error();
    return error && is_statement_error(error->sqlstate) && session.transaction.status() == 'I' &&
           !link.is_broken() && !session.pinning.is_pinned() && !has_unmovable_state(session);
}

/// Returns true if the request only resets these settings. An empty list stands for the role and
/// the session authorization.
bool only_resets_settings(const session_work& work, const std::vector<std::string>& names)
{
    using routing::setting_change;
    const auto is_reset = [&names](const routing::query_facts_ptr& facts) {
        if (!facts || facts->is_multi()) return false;
        const auto& first = facts->first();
        if (first.change == setting_change::discard_all) return true;
        if (names.empty()) {
            return first.change == setting_change::reset &&
                   (first.name == "role" || first.name == "session_authorization");
        }
        return first.change == setting_change::reset_all ||
               (first.change == setting_change::reset && names == std::vector{first.name});
    };
    if (work.request.items.empty()) return is_reset(work.request.facts);
    return std::ranges::all_of(work.request.items, [&is_reset](const request_message& item) {
        return !item.statement || is_reset(item.facts());
    });
}

/// Handles a setting that can no longer be replayed. Returns true if the request resets it anyway.
/// Otherwise the client receives an error and continues without the setting, but never under
/// another role than it has chosen.
bool is_served_without_setting(client& client, session_record& record, const session_work& work)
{
    auto error = *work.internal.last_error();
    error.severity = "ERROR";
    if (!work.internal.refused_setting().empty()) {
        const auto lost = record.settings.give_up(work.internal.refused_setting());
        if (only_resets_settings(work, lost)) {
            if (lost.empty()) record.settings.forget_identity();
            return true;
        }
        error.hint = lost.empty()
                         ? "The session can no longer use this role. Run RESET ROLE, RESET "
                           "SESSION AUTHORIZATION or DISCARD ALL."
                         : "The setting could not be restored on another server "
                           "connection, and has been reset to its default.";
    }
    report_server_error(client, error);
    return false;
}

}  // namespace

bool reroute(session_state& session, request_route& route, const opening& outcome)
{
    auto& checkout = session.checkout;
    auto& client = session.client;
    if (client.is_over()) return false;
    const bool is_standby = route.node != checkout.main_node();
    const bool has_transaction = session.transaction.status() != 'I';
    const bool has_room = outcome.what != opening::outcome::no_room;
    if (!has_room && !has_transaction && (client.wants_cancel || !checkout.can_use_primary())) {
        client.refuse(outcome.error);
        return false;
    }
    if (has_room && (is_standby || !has_transaction)) checkout.avoid(route.node);
    if (is_standby) {
        route = resolve(session, {routing::target::primary, routing::reason::no_standby});
        return true;
    }
    auto error = outcome.error;
    if (error.message.empty()) {
        error = {.sqlstate = "08006",
                 .message = fmt::format("failed to create a backend {} connection", route.node)};
    }
    if (outcome.what == opening::outcome::other_defaults) {
        client.end_session(error);
        return false;
    }
    if (loss_of(loss_between_requests(session, true)) == loss::rolled_back) {
        client.send_error(rolled_back_error(route.node));
        lose_transaction(session);
        return false;
    }
    if (has_transaction || checkout.is_exclusive || outcome.rejects_user()) {
        // The transaction's work was lost with its connection. A rejected user must log in again.
        client.end_session(error);
        return false;
    }
    if (outcome.what == opening::outcome::unreachable) {
        // Wait until the control plane has detected the failure, and perhaps found a new primary.
        // The request can move, because without a connection no part of it is on the old primary.
        route.node = -1;
        session.transaction.move_request(-1);
        return true;
    }
    error.severity = "ERROR";
    client.refuse(error);
    return false;
}

bool handle_unusable_connection(session_state& session, request_route& route, server_link& link,
                                connection_readiness state, bool& must_be_unused)
{
    if (state == connection_readiness::not_shareable) {
        session.record.tracker.keep_transaction();
        route =
            resolve(session, {routing::target::primary, routing::reason::transaction_isolation});
        return true;
    }
    const bool is_main = route.node == session.checkout.main_node();
    if (is_main && has_refused_state(session, link)) {
        // State left by earlier sessions may be the cause, as with temp_buffers.
        must_be_unused = !must_be_unused && link.lease_count > 1;
        drop_connection(session, link);
        return must_be_unused ||
               is_served_without_setting(session.client, session.record, session.work());
    }
    // The client never sees the error of this replay: the connection is closed, and the primary
    // serves the request.
    opening failed;
    failed.error = connection_lost_error(route.node);
    const auto outcome = loss_of(loss_between_requests(session, is_main));
    if (outcome == loss::session_ends) {
        // Temporary tables, locks and similar state are lost. On another connection the client
        // would continue without noticing that.
        if (session.work().lost_error) failed.error = *session.work().lost_error;
        session.client.end_session(failed.error);
        return false;
    }
    if (outcome == loss::rolled_back) {
        drop_at_checkout(session, link);
        return true;  // the caller restarts the transaction elsewhere, or fails it
    }
    drop_connection(session, link);
    return reroute(session, route, failed);
}

bool handle_failed_reclaim(session_state& session, request_route& route, server_link& link,
                           bool& must_be_unused)
{
    const auto error = session.work().internal.take_error();
    const bool is_refused = error && !link.is_broken() && !has_unmovable_state(session);
    link.residue.add(residue::broken);
    if (session.client.is_over()) return false;
    if (!is_refused)
        return handle_unusable_connection(session, route, link, connection_readiness::lost,
                                          must_be_unused);
    drop_connection(session, link);
    report_server_error(session.client, *error);
    return false;
}

}  // namespace pgtorii::core
