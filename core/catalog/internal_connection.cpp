#include "core/catalog/internal_connection.hpp"

#include "core/links/link_opener.hpp"
#include "protocol/server_messages.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

constexpr std::uint32_t event_in = 1;
constexpr std::uint32_t event_out = 2;
constexpr std::uint32_t event_timeout = 4;
constexpr std::uint32_t event_interrupt = 8;

internal_connection::error no_server(std::string why)
{
    return {internal_connection::error::kind::no_server, std::move(why)};
}

}  // namespace

internal_connection::internal_connection(link_home& home)
    : home_(home),
      events_(home.loop.ready()),
      deadline_(events_, event_timeout)
{
}

std::chrono::milliseconds internal_connection::time_limit() const
{
    return std::max(home_.settings->catalog_wait_timeout, std::chrono::milliseconds{30'000});
}

void internal_connection::on_view_changed()
{
    if (link_) events_.raise(event_timeout);
}

void internal_connection::interrupt()
{
    events_.raise(event_interrupt);
}

task<bool> internal_connection::pause(clock::duration length)
{
    home_.loop.arm(deadline_, length);
    while ((co_await events_ & event_interrupt) == 0 && !deadline_.has_passed()) {
    }
    const bool is_interrupted = !deadline_.has_passed();
    deadline_.disarm();
    co_return is_interrupted;
}

/// Waits for the next event on the connection. Returns false after a timeout, or if the server is
/// down.
task<bool> internal_connection::wait()
{
    (void)co_await events_;
    co_return !deadline_.has_passed() && home_.view->is_valid(link_->node());
}

task<internal_connection::outcome> internal_connection::log_in()
{
    const server_dial::listener dial_events{home_.loop, events_, event_in, event_out};
    link_opener opener{home_, *link_, dial_events, event_in, pool_->key, pool_->user, false};
    while (opener.go_on() != link_opener::step::over) {
        if (!co_await wait()) co_return no_server("The server did not answer.");
    }
    switch (opener.outcome().what) {
    case opening::outcome::ready: co_return std::nullopt;
    case opening::outcome::unreachable: co_return no_server("Could not connect to the server.");
    case opening::outcome::other_defaults:
        co_return error{error::kind::busy, opener.outcome().error.detail};
    default: co_return error{error::kind::not_admitted, "The server refused the login."};
    }
}

task<internal_connection::outcome> internal_connection::open(std::shared_ptr<pool> target, int node,
                                                             bool must_be_new)
{
    always_assert(!link_);
    auto& links = home_.links;
    pool_ = std::move(target);
    if (auto successor = links.successor_of(*pool_)) pool_ = std::move(successor);
    if (!must_be_new) home_.idle.release_until_parked(*pool_, node);
    slot_ = links.take_look_up_turn(*pool_, home_.loop.index());
    outcome failure = error{error::kind::busy, "A connection limit is reached."};
    if (slot_ == link_pool::look_up_turn::none) co_return failure;
    if (!must_be_new) link_ = links.take(*pool_, node);
    if (link_ && !link_->transport.resume(home_.loop, events_, event_in, event_out))
        co_return std::nullopt;
    link_.reset();
    link_ = links.make(pool_, node);
    if (link_) {
        home_.loop.arm(deadline_, time_limit());
        failure = co_await log_in();
        deadline_.disarm();
    }
    if (failure) close();
    co_return failure;
}

task<internal_connection::outcome>
internal_connection::open_with_retry(std::shared_ptr<pool> target, int node)
{
    // A short wait is enough: logins and the catalog lookups of other databases use the pool's
    // reserve connections only briefly.
    const auto until = clock::now() + std::chrono::milliseconds{100};
    for (;;) {
        auto failure = co_await open(target, node);
        if (!failure || failure->what != error::kind::busy || target->cannot_grow() ||
            clock::now() >= until)
            co_return failure;
        (void)co_await pause(std::chrono::milliseconds{2});
    }
}

void internal_connection::query(std::string_view sql, std::uint32_t tag)
{
    out_.query(sql);
    link_->statements.erase(std::string{});
    link_->ledger.expect(protocol::expected_kind::query, tag, protocol::consumer::internal);
}

void internal_connection::execute(const std::string& name, std::string_view sql,
                                  std::span<const std::optional<std::string_view>> parameters,
                                  std::uint32_t tag)
{
    using protocol::expected_kind;
    if (auto& existing = link_->statements[name]; existing.id != catalog_statement) {
        out_.close_statement(name).parse(name, sql);
        link_->ledger.expect(expected_kind::close, tag, protocol::consumer::internal);
        link_->ledger.expect(expected_kind::parse, tag, protocol::consumer::internal);
        existing = {.id = catalog_statement};
    }
    link_->statements.erase(std::string{});
    out_.bind({}, name, parameters).execute({});
    link_->ledger.expect(expected_kind::bind, tag, protocol::consumer::internal);
    link_->ledger.expect(expected_kind::execute, tag, protocol::consumer::internal);
}

void internal_connection::sync()
{
    out_.sync();
    link_->ledger.expect(protocol::expected_kind::sync, 0, protocol::consumer::internal);
}

internal_connection::outcome internal_connection::take_messages(const row_handler& on_row)
{
    std::span<const std::byte> rest{received_};
    constexpr auto unexpected = "The server sent an unexpected message.";
    while (const auto header = protocol::peek_header(rest)) {
        if (protocol::check_server_header(*header)) return no_server(unexpected);
        const auto message = protocol::whole_message(rest);
        if (!message) break;
        rest = rest.subspan(message->whole.size());
        const auto step = link_->ledger.on_message(message->type, message->body);
        if (message->type == 'E') {
            const auto fields = protocol::read_error(message->body);
            return error{fields.is_fatal() ? error::kind::no_server : error::kind::query_failed,
                         fields.to_error().message, std::string{fields.sqlstate.value_or("")},
                         step.tag};
        }
        if (step.what == protocol::verdict::misfit || message->type == 'G' ||
            message->type == 'H' ||
            (message->type == 'D' && step.tag != 0 && !on_row(step.tag, message->body)))
            return no_server(unexpected);
        if (message->type == 'Z') link_->status = static_cast<char>(message->body[0]);
    }
    received_.erase(received_.begin(), received_.end() - std::ssize(rest));
    return std::nullopt;
}

task<internal_connection::outcome> internal_connection::read_replies(const row_handler& on_row)
{
    constexpr std::size_t bytes_max = 256UL * 1024 * 1024;
    constexpr auto lost = "The connection was lost.";
    for (std::size_t bytes = 0; !link_->ledger.is_idle();) {
        if (!link_->flush()) co_return no_server(lost);
        const auto scratch = home_.loop.scratch();
        const auto got = link_->transport.read(scratch);
        if (got.has_error()) co_return no_server(lost);
        bytes += *got;
        if (bytes > bytes_max)
            co_return error{error::kind::query_failed, "The result is too large."};
        received_.insert(received_.end(), scratch.data(), scratch.data() + *got);
        if (auto failure = take_messages(on_row)) co_return failure;
        // Yield to the worker's clients between the parts of a long result.
        if (*got > 0) events_.yield(event_in);
        if (!co_await wait()) co_return no_server("The server did not answer.");
    }
    co_return std::nullopt;
}

task<internal_connection::outcome> internal_connection::exchange(row_handler on_row)
{
    link_->send(out_.bytes());
    out_.clear();
    home_.loop.arm(deadline_, time_limit());
    auto failure = co_await read_replies(on_row);
    deadline_.disarm();
    if (failure) close();
    co_return failure;
}

void internal_connection::release()
{
    if (link_ && link_->is_at_rest() && received_.empty() && home_.settings->connection_cache &&
        !is_template_database(pool_->database))
        home_.links.put(std::move(link_), home_.loop.now(), true);
    close();
}

void internal_connection::close()
{
    link_.reset();
    received_.clear();
    out_.clear();
    if (slot_ == link_pool::look_up_turn::none) return;
    home_.links.return_look_up_turn(*pool_, home_.loop.index(),
                                    std::exchange(slot_, link_pool::look_up_turn::none));
}

}  // namespace pgtorii::core
