#include "core/catalog/catalog_lookup.hpp"

#include "core/links/link_opener.hpp"
#include "core/runtime/log.hpp"
#include "protocol/server_messages.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

namespace pgtorii::core {

using routing::look_up_failure;
using runtime::task;

namespace {

constexpr std::uint32_t event_in = 1;
constexpr std::uint32_t event_out = 2;
constexpr std::uint32_t event_late = 4;

/// What the ledger's tags mean.
constexpr std::uint32_t tag_preparation = 0;
constexpr std::uint32_t tag_question = 1;

/// The longest answer that is read.
constexpr std::size_t answer_bytes_max = 4 * 1024 * 1024;

/// Whether the server compiles expensive-looking queries to machine code by default (12 and later).
bool compiles_queries(const server_link& link)
{
    for (const auto& [name, value] : link.parameters) {
        if (name == "server_version") return std::atoi(value.c_str()) >= 12;
    }
    return false;
}

/// The planner knows nothing of how few rows the question has, and in a catalog with a million
/// relations a wrong guess reads all of it.
std::string limits_of(const server_link& link, std::chrono::milliseconds time_limit, bool reads_all)
{
    constexpr std::string_view by_index = "SET LOCAL enable_seqscan TO off; "
                                          "SET LOCAL enable_hashjoin TO off; "
                                          "SET LOCAL enable_mergejoin TO off; ";
    return fmt::format("SET LOCAL statement_timeout TO {}; {}{}", time_limit.count(),
                       reads_all ? "" : by_index,
                       compiles_queries(link) ? "SET LOCAL jit TO off; " : "");
}

}  // namespace

catalog_lookup::catalog_lookup(link_home& home, order what, question asked,
                               std::function<void(failure)> told, std::function<void()> over)
    : home_(home),
      order_(std::move(what)),
      asked_(std::move(asked)),
      told_(std::move(told)),
      over_(std::move(over)),
      events_(home.loop.ready()),
      deadline_(events_, event_late)
{
}

catalog_lookup::~catalog_lookup()
{
    root_ = {};
    link_.reset();
    home_.links.return_look_up_turn(*order_.pool, home_.loop.index(), order_.turn);
}

void catalog_lookup::start()
{
    root_ = run();
    root_.start();
}

void catalog_lookup::on_view_changed()
{
    if (!home_.view->is_valid(order_.node)) events_.raise(event_late);
}

task<> catalog_lookup::run()
{
    constexpr std::chrono::milliseconds spare_limit{10'000};
    home_.loop.arm(deadline_, order_.space ? time_limit() : spare_limit);
    failure outcome = look_up_failure::no_server;
    try {
        outcome = co_await ask();
    } catch (const std::exception& thrown) {
        runtime::log::write(
            config::message_level::error, {},
            {.message = "catalog lookup failed with an internal error", .detail = thrown.what()});
        outcome = look_up_failure::no_server;
    }
    deadline_.disarm();
    if (outcome) {
        link_.reset();
    } else {
        give_back();
    }
    home_.links.return_look_up_turn(*order_.pool, home_.loop.index(),
                                    std::exchange(order_.turn, link_pool::look_up_turn::none));
    // Only now: a session that waited finds the link in the pool and makes no other.
    tell(outcome);
    over_();
}

void catalog_lookup::tell(failure outcome)
{
    if (const auto told = std::exchange(told_, {})) told(outcome);
}

/// Waits for the server. False: the time is over.
task<bool> catalog_lookup::wait()
{
    const auto events = co_await events_;
    if (events & event_late) is_late_ = true;
    co_return !is_late_;
}

task<catalog_lookup::failure> catalog_lookup::ask()
{
    const auto not_opened = co_await obtain_link();
    if (not_opened || !order_.space) co_return not_opened;
    send_all();
    while (!link_->ledger.is_idle()) {
        if (!link_->flush()) co_return look_up_failure::no_server;
        const auto scratch = home_.loop.scratch();
        const auto got = link_->transport.read(scratch);
        if (got.has_error()) co_return look_up_failure::no_server;
        if (*got == 0) {
            if (!co_await wait()) co_return look_up_failure::no_server;
            continue;
        }
        received_bytes_ += *got;
        if (received_bytes_ > answer_bytes_max) co_return look_up_failure::refused_text;
        received_.insert(received_.end(), scratch.begin(),
                         scratch.begin() + static_cast<std::ptrdiff_t>(*got));
        const auto wrong = take_messages();
        if (wrong) co_return wrong;
    }
    co_return failure{};
}

/// A parked link of the pool, or a new one.
task<catalog_lookup::failure> catalog_lookup::obtain_link()
{
    auto& pool = home_.links;
    if (order_.space) link_ = pool.take(*order_.pool, order_.node);
    if (link_) {
        const auto wrong =
            link_->transport.resume(home_.loop.source(), events_, event_in, event_out);
        co_return wrong ? failure{look_up_failure::no_server} : failure{};
    }
    link_ = pool.make(order_.pool, order_.node);
    if (!link_) co_return look_up_failure::busy;
    const server_dial::listener told{home_.loop.source(), events_, event_in, event_out};
    link_opener opener{home_, *link_, told, event_in, order_.pool->key, order_.pool->user, false};
    while (opener.go_on() != link_opener::step::over) {
        if (!co_await wait()) co_return look_up_failure::no_server;
    }
    switch (opener.outcome().what) {
    case opening::outcome::ready: co_return failure{};
    case opening::outcome::unreachable: co_return look_up_failure::no_server;
    default: co_return look_up_failure::not_admitted;
    }
}

/// A large catalog takes longer to read than any statement waits.
std::chrono::milliseconds catalog_lookup::time_limit() const
{
    constexpr std::chrono::milliseconds for_whole_catalogs{10'000};
    const auto limit = home_.settings->catalog_wait_timeout;
    return order_.reads_whole_catalogs ? std::max(limit, for_whole_catalogs) : limit;
}

/// Everything at once: one round trip. What fails makes what follows useless, not harmful.
void catalog_lookup::send_all()
{
    protocol::message_buffer out;
    const auto add = [&](std::string_view sql, std::uint32_t tag) {
        out.query(sql);
        link_->ledger.expect(protocol::expected_kind::query, tag, true);
    };
    // A link that sessions share is as the last of them has left it.
    if (!link_->is_fresh()) add("DISCARD ALL", tag_preparation);
    for (const auto& statement : order_.space->statements) add(statement, tag_preparation);
    // The statements of one Query are one transaction, and the limits end with it.
    add(limits_of(*link_, time_limit(), order_.reads_whole_catalogs) + asked_.sql, tag_question);
    if (!order_.space->statements.empty()) add("DISCARD ALL", tag_preparation);
    is_reset_ = !link_->is_fresh() || !order_.space->statements.empty();
    link_->send(out.bytes());
}

/// Works off the whole messages among what was received.
catalog_lookup::failure catalog_lookup::take_messages()
{
    std::size_t used = 0;
    failure wrong;
    while (!wrong) {
        const auto rest = std::span<const std::byte>{received_}.subspan(used);
        const auto header = protocol::peek_header(rest);
        if (!header) break;
        if (protocol::check_server_header(*header)) {
            wrong = look_up_failure::no_server;
        } else if (const auto message = protocol::whole_message(rest)) {
            used += message->whole.size();
            wrong = on_message(*message);
        } else {
            break;
        }
    }
    received_.erase(received_.begin(), received_.begin() + static_cast<std::ptrdiff_t>(used));
    return wrong;
}

catalog_lookup::failure catalog_lookup::on_message(const protocol::message_view& message)
{
    const auto step = link_->ledger.on_message(message.type, message.body);
    if (step.what == protocol::verdict::misfit) return look_up_failure::no_server;
    switch (message.type) {
    case 'E': {
        const auto said = protocol::read_error(message.body);
        const auto level = config::message_level::log;
        if (runtime::log::enabled(level)) {
            const auto text = said.to_error().message;
            runtime::log::write(
                level,
                {.process_kind = "CHILD",
                 .user = order_.pool->user,
                 .database = order_.pool->database},
                {.message = fmt::format("catalog lookup failed on node {}", order_.node),
                 .detail = text});
        }
        return said.is_fatal() ? look_up_failure::no_server : look_up_failure::refused_text;
    }
    case 'D':
        if (step.tag == tag_question && !asked_.take_row(message.body)) {
            return look_up_failure::no_server;
        }
        return {};
    case 'G':
    case 'H': return look_up_failure::no_server;  // nothing here is a COPY
    case 'Z':
        link_->status = static_cast<char>(message.body[0]);
        if (link_->status != 'I') return look_up_failure::no_server;
        return {};
    default: return {};
    }
}

/// The link is as it was after its login: to the pool with it, as after a session.
void catalog_lookup::give_back()
{
    const auto& database = order_.pool->database;
    const bool is_kept = home_.settings->connection_cache && !is_template_database(database) &&
                         link_->ledger.is_idle() && !link_->ledger.may_owe_more() &&
                         link_->output.is_empty() && received_.empty() &&
                         link_->transport.is_open();
    if (is_kept) {
        if (is_reset_) link_->note_discard_all();
        home_.links.put(std::move(link_), home_.loop.now(), true);
    } else {
        link_.reset();
    }
}

}  // namespace pgtorii::core
