#include "core/session/failure/failed_request.hpp"

#include "core/session/analyze/request_outline.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/replies/forwarding.hpp"
#include "protocol/message.hpp"

#include <algorithm>

namespace pgtorii::core {

namespace {

const protocol::pg_error shutting_down{
    .sqlstate = "57P01", .message = "terminating connection due to administrator command"};

/// The shutdown error during a possible commit. 57P01 would suggest that the client can safely
/// repeat its transaction.
const protocol::pg_error shutting_down_in_doubt{
    .sqlstate = "08007",
    .message = "terminating connection due to administrator command",
    .detail = "The statement may have been committed, or may still commit."};

/// After pg_terminate_backend(), PostgreSQL always sends 57P01. resolve_commits still promises
/// 08007 for an unknown outcome.
bool is_terminated_by_sql(const session_work& work)
{
    return work.is_terminated_by_sql && !work.commit.is_enabled();
}

}  // namespace

void skip_request(session_state& session, const request_framing& framing)
{
    auto& work = session.work();
    auto& client = session.client;
    // Close cannot fail on a server, so the client takes the error for that of the Query behind it.
    const bool has_query = framing.type == request_framing::kind::query ||
                           is_close_before_query(client.input.bytes(), framing);
    const auto closes = framing.type == request_framing::kind::query ? 0 : framing.bytes;
    const auto total =
        has_query ? closes + protocol::peek_header(client.input.bytes().subspan(closes))->total()
                  : framing.bytes;
    if (!client.last_sqlstate().empty()) record_refusal(client, session.record);
    // As on a server, the unnamed statement does not survive a Query or a Parse that has failed.
    const bool replaces_statement =
        has_query || work.request.has_message([](const request_message& item) {
            return item.type == 'P' && item.name_bytes == 0;
        });
    if (replaces_statement && !client.last_sqlstate().empty())
        session.record.prepared.remove(std::string{});
    work.portals.close({});
    client.input.consume(framing.bytes);
    // After an error a function call, too, is dropped up to the Sync.
    const bool ends_by_call = framing.type == request_framing::kind::extended &&
                              !work.request.items.empty() && work.request.items.back().type == 'F';
    if (!has_query && (!framing.has_end || ends_by_call)) {
        session.stream.drop_until_sync();
        return;
    }
    session.stream.drop(total - framing.bytes);
    send_ready(session);
}

void end_request_elsewhere(session_state& session, const server_link* at)
{
    for (const auto& each : session.checkout.links) {
        if (each.get() == at || !each->ledger.awaits_sync()) continue;
        internal_messages out{session.home(), *each};
        if (session.work().progress.has_failed() && !each->ledger.is_skipping()) {
            if (at && each.get() == session.checkout.main_connection() &&
                session.transaction.status() == 'I')
                session.work().progress.fail_on_main();
            out.parse({}, "pgtorii: another part of this request has failed");
            each->statements.erase(std::string{});
        }
        out.sync().send();
    }
}

void roll_back_open_segments(session_state& session)
{
    if (session.transaction.status() != 'I') {
        end_request_elsewhere(session, nullptr);
        return;
    }
    if (const auto* const primary = session.checkout.main_connection();
        primary && primary->ledger.awaits_sync() && has_unmovable_state(session))
        session.client.end_session(
            state_lost_error(session.checkout, session.pinning, primary->node()));
    std::erase_if(session.checkout.links,
                  [](const auto& each) { return each->ledger.awaits_sync(); });
    session.record.settings.rolled_back();
    session.record.tracker.lost_transaction();
    session.work().portals.close_all();
}

void abandon_request(session_state& session)
{
    auto& work = session.work();
    work.progress.fail();
    roll_back_open_segments(session);
    work.progress.stop_sending();
    drop_marked_results(work);
    session.stream.drop_until_sync();
}

bool refuses_statements(client& client, const session_record& record)
{
    const auto exceeds = [&client](std::string_view parameter, std::int64_t setting,
                                   std::size_t total, std::size_t own) {
        const auto limit = static_cast<std::size_t>(setting);
        // A client with under 1% of the limit is spared.
        constexpr std::size_t exempt_divisor = 100;
        if (limit == 0 || total <= limit || own <= limit / exempt_divisor) return false;
        client.send_fatal({.sqlstate = "53200",
                           .message = "out of memory",
                           .detail = fmt::format("The prepared statements of all clients exceed "
                                                 "{}; those of this client use {} kB.",
                                                 parameter, own / 1024)});
        return true;
    };
    const auto& settings = *client.settings;
    return exceeds("prepared_statement_size_max", settings.prepared_statement_size_max,
                   prepared_statements::total_size(), record.prepared.size()) ||
           exceeds("prepared_statement_memory_max", settings.prepared_statement_memory_max,
                   statement_memory::total_bytes(), record.prepared.memory());
}

protocol::pg_error state_lost_error(const checkout& checkout, const pinning& pinning, int node)
{
    const auto state = pinning.state_description();
    return {.sqlstate = "57P01",
            .message = fmt::format("connection to server {} was lost", node),
            .detail = checkout.is_exclusive
                          ? "The client had authenticated directly with that server."
                          : fmt::format("Session state on that server was lost: {}.",
                                        state.empty() ? "settings" : state)};
}

void report_shutdown(session_state& session)
{
    if (session.checkout.has_partial_reply()) return;
    const bool has_queued_writes =
        has_queued(session.work()) && session.work().pipeline->has_writes();
    const bool is_in_doubt = (session.record.tracker.unit_may_commit() || has_queued_writes) &&
                             !is_terminated_by_sql(session.work());
    auto error = is_in_doubt ? shutting_down_in_doubt : shutting_down;
    if (const auto reason = session.client.end_reason(); !reason.empty())
        error.detail.append(error.detail.empty() ? "" : " ").append(reason);
    session.client.send_fatal(error);
}

request_outcome refuse_request(session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    end_for_refused_query(session, framing);
    bool is_over = is_session_over(session);
    if (!is_over && session.transaction.status() == 'I') {
        // The request's writes may already be announced in memcached.
        session.writes.release_cache();
        is_over = !answer_refusal(session, framing, client.unread());
    } else {
        client.send_refusal();
    }
    if (is_over) {
        record_refusal(client, session.record);
        return request_outcome::session_ended;
    }
    skip_request(session, framing);
    return unless_session_ended(session, request_outcome::refused);
}

}  // namespace pgtorii::core
