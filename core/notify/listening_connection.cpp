#include "core/notify/listening_connection.hpp"

#include "core/links/link_opener.hpp"
#include "core/runtime/log/log.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"
#include "protocol/writer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// The connection examines all of its state at each event, so one bit is enough.
constexpr std::uint32_t listening_event = 1;
/// The timeout for reading the old primary's last notifications, and for a login with its first
/// LISTEN. A switchover holds writers back for both.
constexpr std::chrono::seconds listening_step_limit{5};
constexpr std::chrono::seconds listening_query_limit{30};
/// PostgreSQL's longest notification fills one page, which is at most 32 kB.
constexpr std::size_t listening_message_bytes_max = 64 * 1024;

std::string listening_startup_message(const pool& as)
{
    protocol::message_buffer out;
    // SQL_ASCII turns conversion off, which one payload could otherwise make fail for all clients.
    out.startup_message(as.user, as.database,
                        {{"application_name", "pgtorii listener"},
                         {"client_encoding", "SQL_ASCII"},
                         {"statement_timeout", "0"},
                         {"lock_timeout", "0"}});
    return std::string{protocol::as_text(out.bytes())};
}

/// Turns off the timeouts that older servers would reject in the startup message.
std::string timeout_statements(const server_connection& link)
{
    long major = 0;
    for (const auto& [name, value] : link.parameters) {
        if (name == "server_version") major = std::strtol(value.c_str(), nullptr, 10);
    }
    return std::string{major >= 17 ? "SET transaction_timeout = 0;" : ""} +
           (major >= 14 ? "SET idle_session_timeout = 0;" : "");
}

}  // namespace

listening_connection::listening_connection(link_home& home, const subscription_ptr& first, int node,
                                           std::function<void()> on_change)
    : home_(home),
      database_(first->login->database),
      on_change_(std::move(on_change)),
      node_(node),
      events_(home.loop.ready()),
      timeout_(events_, listening_event)
{
    table_.add(first);
}

void listening_connection::start()
{
    root_ = run();
    root_.start();
}

void listening_connection::add(const subscription_ptr& added, int node)
{
    // The session may still be on the servers of an earlier definition.
    if (node != node_ || added->login->edition != home_.edition) return added->lose();
    table_.add(added);
    events_.raise(listening_event);
}

void listening_connection::remove(const subscription& removed)
{
    table_.remove(removed);
    events_.raise(listening_event);
}

void listening_connection::on_view_changed()
{
    events_.raise(listening_event);
}

void listening_connection::drain()
{
    if (phase_ != phase::listening) return;
    phase_ = phase::must_drain;
    home_.loop.arm(timeout_, listening_step_limit);
    events_.raise(listening_event);
}

void listening_connection::close()
{
    is_closing_ = true;
    events_.raise(listening_event);
}

bool listening_connection::is_busy() const
{
    if (phase_ == phase::drained) return home_.view->primary >= 0;
    return phase_ != phase::listening && phase_ != phase::done;
}

task<> listening_connection::run()
{
    try {
        while (co_await connect()) {
            if (!co_await serve()) break;
            node_ = home_.view->primary;
            phase_ = phase::moving;
        }
    } catch (const std::exception& error) {
        failure_ = error.what();
    }
    link_.reset();
    if (!table_.subscriptions().empty()) {
        runtime::log::write(
            config::message_level::log, {},
            {.message = fmt::format("listening connection to database \"{}\" on server {} failed",
                                    database_, node_),
             .detail = failure_});
    }
    table_.lose_all();
    enter(phase::done);
}

/// Tries the logins of the subscribers, the newest first, since an older password may be invalid.
task<bool> listening_connection::connect()
{
    home_.loop.arm(timeout_, listening_step_limit);
    const auto is_current = [this](const auto& each) {
        return each.second->login->edition == home_.edition;
    };
    if (!std::ranges::all_of(table_.subscriptions(), is_current))
        co_return fail("The database has moved.");
    std::set<std::pair<std::string, credential_ptr>> tried;
    for (;;) {
        std::shared_ptr<const pool> next;
        for (const auto& [id, each] : table_.subscriptions()) {
            if (!tried.contains({each->login->user, each->login->credential})) next = each->login;
        }
        if (!next || timeout_.has_passed()) co_return false;
        tried.emplace(next->user, next->credential);
        if (co_await log_in(*next)) break;
    }
    table_.forget_connection();
    has_seen_open_server_ = false;
    send_query(timeout_statements(*link_) + channel_statement("LISTEN", marker_channel()) +
               table_.begin_update());
    co_return true;
}

task<bool> listening_connection::log_in(const pool& as)
{
    // A pool of its own keeps the connection out of the clients' limits and statistics.
    const auto own = std::make_shared<pool>();
    own->user = as.user;
    own->database = as.database;
    own->credential = as.credential;
    link_ = home_.links.make(own, node_);
    const server_dial::listener dial_events{home_.loop, events_, listening_event, listening_event};
    link_opener opener{
        home_,     *link_, dial_events, listening_event, listening_startup_message(as),
        own->user, false};
    while (opener.go_on() != link_opener::step::over) {
        co_await events_;
        if (timeout_.has_passed()) co_return fail("The login timed out.");
    }
    const auto& outcome = opener.outcome();
    co_return outcome.what == opening::outcome::ready || fail(outcome.error.message);
}

/// Returns true if the connection is to move to the new primary, and false if it ends.
task<bool> listening_connection::serve()
{
    for (;;) {
        if (table_.subscriptions().empty()) co_return false;
        if (is_closing_) co_return fail("The database was paused or has moved.");
        if (link_ && !exchange_messages()) link_.reset();
        const int primary = home_.view->primary;
        const bool is_replaced = primary >= 0 && primary != node_;
        if (phase_ == phase::drained) {
            if (is_replaced) co_return true;
            if (primary == node_) enter(phase::listening);  // the switchover was canceled
        }
        if (is_replaced) co_return fail("Another server has become the primary.");
        if (!link_ && phase_ != phase::drained) co_return false;
        co_await events_;
    }
}

/// Reads once, and sends what is due. Returns false if the connection is lost.
bool listening_connection::exchange_messages()
{
    if (link_->transport.is_readable() && !read_messages()) return false;
    if (!home_.view->is_valid(node_, link_->node_generation)) return fail("The server is down.");
    if (timeout_.has_passed()) return fail("The server did not respond in time.");
    if (holds_up_shutdown()) return fail("The server is shutting down.");
    if (!is_query_running_) {
        const auto sql = table_.begin_update();
        // The server sends pending notifications before ReadyForQuery, even for an empty query.
        if (phase_ == phase::must_drain) phase_ = phase::draining;
        if (sql.empty() && phase_ != phase::draining) {
            table_.end_update();
        } else {
            home_.loop.arm(timeout_, phase_ == phase::draining ? listening_step_limit
                                                               : listening_query_limit);
            send_query(sql);
        }
    }
    if (link_->transport.is_readable()) events_.yield(listening_event);
    return link_->flush() || fail("The server closed the connection.");
}

/// A smart shutdown waits for this connection, while nobody can log in to write. A rejection that
/// was seen before the login is from the server's start.
bool listening_connection::holds_up_shutdown()
{
    const bool rejects_logins = home_.view->nodes[static_cast<std::size_t>(node_)].rejects_logins;
    has_seen_open_server_ |= !rejects_logins;
    return rejects_logins && has_seen_open_server_ && phase_ == phase::listening;
}

bool listening_connection::read_messages()
{
    const auto scratch = home_.loop.scratch();
    const auto count = link_->transport.read(scratch);
    if (count.has_error()) return fail("The server closed the connection.");
    link_->input.append(scratch.first(*count));
    auto rest = link_->input.unread();
    while (const auto header = protocol::peek_header(rest)) {
        if (!protocol::is_possible(protocol::server_lengths, *header) ||
            header->total() > listening_message_bytes_max)
            return fail("The server sent an invalid message.");
        if (rest.size() < header->total()) break;
        if (!on_message(header->type,
                        rest.subspan(protocol::frame_header::size, header->body_size())))
            return false;
        rest = rest.subspan(header->total());
    }
    link_->input.keep(rest);
    return true;
}

bool listening_connection::on_message(char type, std::span<const std::byte> body)
{
    switch (type) {
    case 'A':
        if (auto received = notification::read(protocol::as_text(body))) {
            table_.dispatch(std::move(*received));
            return true;
        }
        break;
    case 'Z':
        if (!std::exchange(is_query_running_, false)) break;
        timeout_.disarm();
        table_.end_update();
        if (phase_ == phase::draining) enter(phase::drained);
        if (phase_ == phase::moving) enter(phase::listening);
        return true;
    case 'E': return fail(std::string{protocol::read_error(body).message.value_or("")});
    case 'C':
    case 'I':
    case 'N':
    case 'S': return true;
    default: break;
    }
    return fail("The server sent an invalid message.");
}

void listening_connection::send_query(const std::string& sql)
{
    protocol::message_buffer out;
    link_->send(out.query(sql).bytes());
    is_query_running_ = true;
}

void listening_connection::enter(phase next)
{
    phase_ = next;
    on_change_();
}

bool listening_connection::fail(std::string why)
{
    failure_ = std::move(why);
    return false;
}

}  // namespace pgtorii::core
