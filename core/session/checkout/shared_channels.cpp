#include "core/session/parts/shared_channels.hpp"

#include "core/notify/notification_hub.hpp"
#include "core/session/parts/causal_reads.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/route/route.hpp"
#include "routing/effects/statement_effects.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// LISTEN channels that have moved back to the session's own connection stay there this long, so
/// that a series of requests moves them only once.
constexpr std::chrono::milliseconds reclaimed_time{20};
constexpr std::chrono::seconds sharing_retry_time{5};
constexpr std::chrono::seconds listening_wait_limit{30};
/// PostgreSQL keeps channels in a list, so the cost of moving them is quadratic.
constexpr std::size_t shared_channel_count_max = 1000;
constexpr std::size_t delivery_bytes = 64 * 1024;

/// Lists the session's channels. Returns no rows if the client needs an encoding conversion, which
/// the listening connection does not perform.
constexpr std::string_view shareable_channels_sql =
    "SELECT pg_catalog.pg_listening_channels() WHERE"
    " pg_catalog.pg_client_encoding() OPERATOR(pg_catalog.=) pg_catalog.getdatabaseencoding() OR"
    " pg_catalog.pg_client_encoding() OPERATOR(pg_catalog.=) 'SQL_ASCII'";

/// Sends notifications to the client. The senders are other sessions, so none may appear with the
/// client's process ID.
void send_notifications(client& client, const std::vector<notification_ptr>& batch)
{
    for (const auto& each : batch) {
        note_notified_write(client, *each);
        const auto sender = each->sender == client.pid ? each->sender ^ 1U : each->sender;
        client.worker.replies.notification_response(sender, each->channel, each->payload);
        if (client.worker.replies.size() >= delivery_bytes) client.send_replies();
    }
    client.send_replies();
}

/// Ends a session that would otherwise miss notifications.
void terminate_listener(client& client, bool has_overflowed)
{
    if (client.is_over()) return;
    protocol::pg_error error{.sqlstate = "57P01",
                             .message =
                                 "terminating connection because notifications may have been lost",
                             .detail = "The server connection that served LISTEN has failed."};
    if (has_overflowed) {
        error = {.sqlstate = "54000",
                 .message = "terminating connection because too many notifications are unread",
                 .detail = fmt::format("The limit is {} MB for each client.",
                                       subscription::queue_bytes_max / (1024 * 1024))};
    }
    client.write_log(
        config::message_level::log,
        {.message = error.message, .detail = error.detail, .sqlstate = error.sqlstate});
    client.end_session(error);
}

/// Waits until the subscription has left the status `from`, or has received its marker.
task<wait_result> wait_for_subscription(client& client, const subscription& awaited,
                                        subscription::status from)
{
    return client.wait_until(
        [&awaited, from] { return awaited.state() != from || awaited.has_marker(); },
        {.limit = listening_wait_limit});
}

/// Returns the channels of `server`, or none if they cannot be shared.
task<std::vector<std::string>> read_shareable_channels(session_state& session,
                                                       server_connection& server)
{
    const auto result = co_await run_internal(session, server, shareable_channels_sql);
    std::vector<std::string> channels;
    channels.reserve(result.rows.size());
    for (const auto& row : result.rows) channels.emplace_back(first_column(row).value_or(""));
    if (!result || channels.size() > shared_channel_count_max ||
        std::ranges::count(channels, marker_channel()) > 0)
        channels.clear();
    co_return channels;
}

}  // namespace

shared_channels::state::state(runtime::event_set& events) : delay(events, event_notification) {}

void shared_channels::replace_subscription(subscription_ptr next)
{
    if (auto old = std::exchange(state_->subscribed, std::move(next)))
        session_.cluster().notifications->unsubscribe(std::move(old));
}

bool shared_channels::take_notification(std::string_view body)
{
    if (!state_ || !state_->transfer) return false;
    state_->transfer->add(body);
    return true;
}

/// Runs `sql` and sends a marker, a NOTIFY that fixes the point of the handover, in one
/// transaction. Returns false unless the marker has come back on `server`; otherwise it also waits
/// for the marker on the listening connection.
task<bool> shared_channels::send_marker(server_connection& server, std::string sql)
{
    state_->transfer = std::make_unique<channel_transfer>(state_->subscribed->expect_marker());
    sql += state_->transfer->marker_statements();
    if (!co_await run_internal(session_, server, sql) || !state_->transfer->has_marker())
        co_return false;
    co_await wait_for_subscription(session_.client, *state_->subscribed,
                                   subscription::status::active);
    co_return true;
}

/// Moves LISTEN to the shared connection. The client gets the notifications of `server` up to a
/// marker NOTIFY, and the subscription's after it.
task<bool> shared_channels::switch_to_subscription(server_connection& server)
{
    auto& client = session_.client;
    const bool is_marked = co_await send_marker(server, {});
    const bool is_shared = is_marked && state_->subscribed->take_to_marker();
    const auto sql = is_shared ? "UNLISTEN *" : channel_statement("UNLISTEN", marker_channel());
    const auto is_clean = co_await run_internal(session_, server, sql);
    const auto received = std::move(state_->transfer);
    send_notifications(client, received->before_marker());
    if (!is_shared) send_notifications(client, received->after_marker());
    if (received->has_gap() || (!is_shared && !is_clean))
        terminate_listener(client, received->has_gap());
    if (!is_clean) drop_connection(session_, server);
    co_return is_shared;
}

task<bool> shared_channels::share(server_connection& server)
{
    auto& client = session_.client;
    auto* const hub = session_.cluster().notifications;
    if (!hub || server.residue.has(residue::login_trigger)) co_return false;
    if (!state_) state_ = std::make_unique<state>(client.events);
    if (state_->is_shared) {
        // A supposed plain read has run LISTEN. Notifications from two connections could not be
        // ordered.
        terminate_listener(client, false);
        co_return false;
    }
    state_->is_check_pending = state_->delay.is_armed();
    if (state_->is_check_pending) co_return false;
    state_->is_pin_brief = true;
    auto channels = co_await read_shareable_channels(session_, server);
    const bool is_shareable = !channels.empty();
    if (is_shareable) {
        const auto created = std::make_shared<subscription>(
            client.pool, std::move(channels), [worker = &client.worker, id = client.id] {
                worker->loop.post([worker, id] { worker->wake(id, event_notification); });
            });
        hub->subscribe(created, server.node());
        replace_subscription(created);
        co_await wait_for_subscription(client, *created, subscription::status::pending);
        if (created->state() == subscription::status::active)
            state_->is_shared = co_await switch_to_subscription(server);
    }
    state_->is_pin_brief = false;
    if (state_->is_shared) co_return true;
    replace_subscription(nullptr);
    state_->is_check_pending = is_shareable;
    client.worker.loop.arm(state_->delay, sharing_retry_time);
    co_return false;
}

/// Returns true unless the current request is known to have nothing to do with notifications.
bool shared_channels::is_needed_on(int node) const
{
    if (node != session_.checkout.main_node()) return false;
    const auto is_unrelated = [this](const routing::query_facts_ptr& facts) {
        if (!facts || facts->is_multi()) return false;
        const auto kind = facts->first().kind;
        if (kind == routing::statement_kind::empty || kind == routing::statement_kind::show)
            return true;
        return facts->is_plain_read &&
               (!routing::needs_catalog(*facts) ||
                routing::is_plain_read(*facts, catalog_of(session_, facts, nullptr)));
    };
    const auto& work = session_.work();
    if (!work.request.has_end) return true;
    if (work.request.items.empty()) return !is_unrelated(work.request.facts);
    return !std::ranges::all_of(work.request.items, [&](const request_message& item) {
        return item.type == 'S' || item.type == 'C' ||
               (item.statement && is_unrelated(item.facts()));
    });
}

/// The client gets the subscription's notifications up to a marker NOTIFY, and those of `server`
/// after it.
task<bool> shared_channels::reclaim(server_connection& server)
{
    auto& client = session_.client;
    auto& pins = session_.pinning;

    auto& subscribed = *state_->subscribed;
    // The pin comes before the first wait, so that a switchover waits for the move.
    const bool was_pinned = pins.is_pinned();
    const bool had_state = pins.has_state();
    pins.pin("LISTEN", pinning::listening);
    pins.request_check();
    pins.note_state("LISTEN", server.node());

    std::string sql;
    for (const auto& each : subscribed.channels) sql += channel_statement("LISTEN", each);
    bool is_moved = co_await send_marker(server, std::move(sql));
    const auto last = channel_statement("UNLISTEN", marker_channel());
    if (is_moved && !co_await run_internal(session_, server, last)) is_moved = false;
    const auto received = std::move(state_->transfer);
    const auto queued =
        is_moved && !received->has_gap() ? subscribed.take_to_marker() : std::nullopt;
    if (!queued) {
        if (is_moved) {
            terminate_listener(client, received->has_gap() ||
                                           subscribed.state() == subscription::status::overflowed);
        }
        if (!had_state) pins.forget_state();
        if (!was_pinned) pins.unpin();
        co_return false;
    }
    subscribed.pause();
    send_notifications(client, *queued);
    send_notifications(client, received->after_marker());
    state_->is_shared = false;
    state_->is_check_pending = state_->is_pin_brief = true;
    client.worker.loop.arm(state_->delay, reclaimed_time);
    if (!was_pinned) pins.clear_check_request();
    co_return true;
}

void shared_channels::review_pin()
{

    auto& pins = session_.pinning;
    const auto& cluster = session_.cluster();
    if (state_->is_shared || session_.transaction.is_open()) return;
    if (!pins.is_pinned()) return stop();
    const bool is_wanted =
        session_.checkout.has_waiting_clients() || cluster.paused || cluster.view->primary < 0;
    if (state_->is_pin_brief && is_wanted) state_->delay.disarm();
    if (state_->delay.is_armed()) return;
    if (std::exchange(state_->is_check_pending, false)) pins.request_check();
    if (!pins.is_check_due()) state_->is_pin_brief = false;
}

bool shared_channels::deliver()
{
    using enum subscription::status;
    auto& client = session_.client;
    if (!state_->is_shared || client.is_over() || session_.checkout.has_partial_reply())
        return true;
    const auto status = state_->subscribed->state();
    if (status != overflowed) {
        client.flush();
        if (!client.output.is_empty()) return true;
        const auto batch = state_->subscribed->take(delivery_bytes);
        send_notifications(client, batch);
        // The queue wakes the session only when it was empty, so schedule the next batch here.
        if (!batch.empty()) client.events.yield(event_notification);
        if (!batch.empty() || status == active) return true;
    }
    terminate_listener(client, status == overflowed);
    return false;
}

void shared_channels::stop()
{
    if (state_) replace_subscription(nullptr);
    state_.reset();
}

}  // namespace pgtorii::core
