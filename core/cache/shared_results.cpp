#include "core/cache/shared_results.hpp"

#include "core/base/time_limits.hpp"
#include "core/runtime/log.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <random>
#include <utility>

namespace pgtorii::core {

using runtime::awaitable;
using runtime::tuple_token;

namespace {

constexpr std::string_view generation_item = "pgtorii:generation";
constexpr std::chrono::seconds rest_after_failure{1};
/// Heartbeats prevent even the shortest idle_timeout of memcached, and detect a closed connection.
constexpr std::chrono::milliseconds beat_period{500};
static_assert(beat_period * 10 < write_leases::lease_life);
constexpr std::chrono::minutes absence_reminder{1};
constexpr std::size_t errand_count_max = 10'000;
constexpr std::size_t batch_count_max = 64;
constexpr int try_count_max = 4;

std::string random_word()
{
    thread_local std::random_device source;
    return fmt::format("{:08x}{:08x}", source(), source());
}

std::vector<std::string> short_names(const std::vector<std::string>& tables)
{
    std::vector<std::string> names;
    for (const auto& each : tables) names.push_back(short_name(each));
    return names;
}

/// Returns a version suffix that changes every minute if a lease has expired. A statement of a dead
/// pgtorii process may still be running, and may commit at any time.
std::string lapse_mark(const std::string& lapsed)
{
    if (lapsed.empty()) return {};
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return fmt::format("/{}/{}", lapsed, std::chrono::floor<std::chrono::minutes>(now).count());
}

/// This command follows those with noreply, so that there is a response to wait for.
std::string ask_generation()
{
    return fmt::format("get {}\r\n", generation_item);
}

/// memcached would interpret more than 30 days as a Unix time.
long life_time_of(const config::settings& settings)
{
    constexpr std::chrono::seconds longest = std::chrono::days{30};
    return static_cast<long>(std::min(settings.memqcache_expire, longest).count());
}

void log(config::message_level level, std::string_view message, std::string_view detail)
{
    runtime::log::write(level, {}, {.message = message, .detail = detail});
}

}  // namespace

shared_results::shared_results(boost::asio::io_context& control, const config::settings& settings)
    : control_(control),
      life_time_(life_time_of(settings)),
      secret_(settings.memqcache_memcached_authkey.empty()
                  ? random_word() + random_word() + random_word() + random_word()
                  : settings.memqcache_memcached_authkey),
      addresses_(control.get_executor(), settings.memqcache_memcached_host,
                 settings.memqcache_memcached_port),
      hostname_(settings.memqcache_memcached_host),
      port_(settings.memqcache_memcached_port),
      leases_(random_word()),
      wake_(control.get_executor()),
      tasks_(control.get_executor())
{
}

void shared_results::start()
{
    tasks_.spawn([this] { return serve(); });
}

void shared_results::stop()
{
    tasks_.stop();
    give_up();
}

void shared_results::add(errand what)
{
    boost::asio::post(control_, [this, what = std::move(what)]() mutable {
        // A dropped request may be a write, so reconnect, which invalidates the whole cache.
        if (errands_.size() >= errand_count_max) {
            is_silent_ = true;
            give_up();
        }
        // memcached may be up again, and other pgtorii processes may already be using it.
        const bool may_connect = !is_silent_ && (what.is_write || is_reachable());
        if (tasks_.is_stopped() || (!connection_ && !may_connect)) {
            abandon(what);
            return;
        }
        if (std::exchange(is_unhurried_, false) && connection_)
            connection_->limit_to(clock::now() + fixed_limits.memcached);
        errands_.push_back(std::move(what));
        wake_.cancel();
    });
}

void shared_results::abandon(errand& what)
{
    if (what.first) std::exchange(what.first, {})();
    if (what.told) what.told({}, nullptr);
}

void shared_results::look(std::vector<std::string> tables, std::string item,
                          std::function<void(sight)> told)
{
    const auto names = std::make_shared<const std::vector<std::string>>(short_names(tables));
    auto text = [this, names, item](const std::string& generation, bool is_again) {
        std::string commands;
        for (const auto& each : *names) {
            // A version is missing if the table was not written recently, or after an eviction.
            if (is_again) commands += add_command(item_name(generation, 'v', each), random_word());
        }
        commands += "get";
        for (const auto& each : *names) commands += " " + item_name(generation, 'w', each);
        commands += leases_.items(generation);
        for (const auto& each : *names) commands += " " + item_name(generation, 'v', each);
        commands += " " + item_name(generation, 'r', item);
        return fmt::format("{} {}\r\n", commands, generation_item);
    };
    auto answer = [this, names, item, told = std::move(told)](const std::string& generation,
                                                              const values* found) {
        sight seen;
        if (!found) {
            told(std::move(seen));
            return true;
        }
        seen.what = sight::kind::known;
        for (const auto& each : *names) {
            const auto writers = leases_.judge(generation, each, *found);
            if (writers.is_written) seen.what = sight::kind::being_written;
            const auto* const version = value_of(*found, item_name(generation, 'v', each));
            if (!version) return false;
            seen.versions.push_back(*version + lapse_mark(writers.lapsed));
        }
        if (const auto* const result = value_of(*found, item_name(generation, 'r', item)))
            seen.result = *result;
        told(std::move(seen));
        return true;
    };
    add({.text = std::move(text), .told = std::move(answer)});
}

void shared_results::keep(std::string item, std::string sealed)
{
    add({.text = [this, item = std::move(item),
                  sealed = std::move(sealed)](const std::string& generation, bool) {
        return set_command(item_name(generation, 'r', item), sealed, life_time_) + ask_generation();
    }});
}

void shared_results::begin_writes(std::vector<std::string> tables,
                                  std::function<void(std::string)> told)
{
    const auto write = std::to_string(++write_count_);
    auto text = [this](const std::string& generation, bool) {
        return leases_.tell(generation) + ask_generation();
    };
    auto answer = [write, told = std::move(told)](const std::string&, const values*) {
        told(write);
        return true;
    };
    add({.text = std::move(text),
         .told = std::move(answer),
         .first = [this, write, names = short_names(tables)] { leases_.begin(write, names); },
         .is_write = true});
}

/// Sets the new versions first, so a reader that sees no write in progress also sees them. A
/// generation that began during the write may contain results from before its end.
void shared_results::end_writes(std::vector<std::string> tables, std::string begun)
{
    auto text = [this, names = short_names(tables)](const std::string& generation, bool) {
        std::string commands;
        for (const auto& each : names)
            commands += set_command(item_name(generation, 'v', each), random_word());
        return commands + leases_.tell(generation) + ask_generation();
    };
    add({.text = std::move(text),
         .told = [](const std::string&, const values*) { return true; },
         .first = [this, begun = std::move(begun)] { leases_.end(begun); },
         .is_write = true});
}

void shared_results::forget_all()
{
    add({.text = [](const std::string&, bool) {
        return set_command(generation_item, random_word()) + ask_generation();
    }});
}

/// Renews the lease. In a new generation the request is retried at once, which announces the writes
/// in progress there.
shared_results::errand shared_results::heartbeat()
{
    auto text = [this](const std::string& generation, bool) {
        return fmt::format("{}get{} {}\r\n", leases_.tell(generation), leases_.items(generation),
                           generation_item);
    };
    auto answer = [this](const std::string& generation, const values* found) {
        if (found) leases_.check_listing(generation, *found);
        return true;
    };
    return {.text = std::move(text), .told = std::move(answer)};
}

awaitable<> shared_results::serve()
{
    bool is_second_try = false;
    while (!tasks_.is_stopped()) {
        if (!connection_ && !co_await open()) {
            give_up();
            co_await rest_until(clock::now() + rest_after_failure);
        } else if (errands_.empty() && clock::now() < beat_at_) {
            co_await rest_until(beat_at_);
        } else if (co_await ask_next()) {
            is_second_try = false;
        } else if (!is_silent_ && !tasks_.is_stopped() && !std::exchange(is_second_try, true)) {
            // memcached has closed the connection. Commands that it has run already do no harm:
            // the next connection has another generation.
            disconnect();
        } else {
            is_silent_ = true;
            give_up();
            if (tasks_.is_stopped()) break;
            log(config::message_level::warning, "memcached is not responding",
                "Reads bypass the query cache until it responds.");
            co_await rest_until(clock::now() + rest_after_failure);
        }
    }
}

/// A new request interrupts the sleep.
awaitable<> shared_results::rest_until(clock::time_point until)
{
    wake_.expires_at(until);
    const auto woken = co_await wake_.async_wait(tuple_token);
    static_cast<void>(woken);
}

/// Sends the requests at the head of the queue, and a heartbeat if one is due. If the connection
/// fails, requeues the unanswered requests and returns false.
awaitable<bool> shared_results::ask_next()
{
    is_unhurried_ = errands_.empty();
    std::deque<errand> some;
    if (const auto now = clock::now(); now >= beat_at_) {
        beat_at_ = now + beat_period;
        some.push_back(heartbeat());
    }
    while (!errands_.empty() && some.size() < batch_count_max) {
        some.push_back(std::move(errands_.front()));
        errands_.pop_front();
    }
    const auto with = connection_;
    const bool is_answered = co_await ask(some);
    is_unhurried_ = false;
    if (is_answered) co_return true;
    if (with->is_late()) is_silent_ = true;
    std::ranges::move(errands_, std::back_inserter(some));
    errands_ = std::move(some);
    co_return false;
}

/// Connects and starts a new generation, because the other processes have missed any writes made
/// while this one was disconnected.
awaitable<bool> shared_results::open()
{
    const auto began = clock::now();
    const std::chrono::milliseconds limit =
        is_silent_ ? rest_after_failure : fixed_limits.memcached;
    const auto found = co_await addresses_.resolve(began + limit);
    if (!found) {
        is_silent_ = true;
        tell_of_absence("could not resolve host name");
        co_return false;
    }
    const auto made = std::make_shared<runtime::control_connection>(control_.get_executor());
    const auto failure =
        co_await ha::connect(*made, *found, hostname_, nullptr, limit, began + limit);
    is_silent_ = failure && clock::now() - began >= fixed_limits.memcached;
    if (failure) tell_of_absence(failure.message());
    if (failure || tasks_.is_stopped()) co_return false;
    connection_ = made;
    input_.clear();
    generation_ = random_word();
    std::deque<errand> first;
    first.push_back({.text = [this](const std::string& generation, bool) {
        // Announce the writes in progress before another process can use the generation.
        return leases_.tell(generation) + set_command(generation_item, generation) +
               ask_generation();
    }});
    const bool is_answered = co_await ask(first);
    if (made->is_late()) is_silent_ = true;
    is_reachable_ = is_answered && connection_;
    if (!is_reachable()) tell_of_absence("no response");
    co_return is_reachable();
}

void shared_results::tell_of_absence(std::string_view why)
{
    const auto now = clock::now();
    if (tasks_.is_stopped() || now < quiet_until_) return;
    quiet_until_ = now + absence_reminder;
    log(config::message_level::warning,
        fmt::format("could not connect to memcached on \"{}:{}\": {}", hostname_, port_, why),
        "Reads bypass the query cache until the connection is established.");
}

/// Pipelines the requests and reads their responses. Returns false if the connection has failed;
/// `batch` then holds the unanswered requests.
awaitable<bool> shared_results::ask(std::deque<errand>& some)
{
    const auto with = connection_;
    const auto asked = generation_;
    with->limit_to(clock::now() + (is_unhurried_ ? rest_after_failure : fixed_limits.memcached));
    std::string out;
    leases_.follow_members();
    for (auto& each : some) {
        if (each.first) std::exchange(each.first, {})();
        out += each.text(asked, each.tries > 0);
    }
    if (co_await with->send(std::as_bytes(std::span{out}))) co_return false;
    while (!some.empty()) {
        memcached_answer answer;
        if (!co_await read_answer(answer)) co_return false;
        auto done = std::move(some.front());
        some.pop_front();
        settle(std::move(done), answer.found(), asked);
    }
    with->limit_to(clock::time_point::max());
    co_return true;
}

awaitable<bool> shared_results::read_answer(memcached_answer& into)
{
    std::array<std::byte, 16 * 1024> buffer;
    const auto with = connection_;
    while (!into.take(input_)) {
        if (into.is_broken()) is_silent_ = true;
        if (into.is_broken() || !with) co_return false;
        const auto got = co_await with->receive(buffer);
        if (!got || tasks_.is_stopped()) co_return false;
        input_.append(reinterpret_cast<const char*>(buffer.data()), *got);
    }
    co_return true;
}

/// Delivers a response if its request used the current generation, and otherwise retries.
void shared_results::settle(errand done, const values& found, const std::string& asked)
{
    const auto* const now = value_of(found, std::string{generation_item});
    if (now) generation_ = *now;
    if (generation_ != asked) beat_at_ = {};
    leases_.note_members(asked, found);
    if (!now) forget_all();  // memcached has lost the generation, and perhaps other items
    if (!done.told || (now && *now == asked && done.told(asked, &found))) return;
    if (now && ++done.tries < try_count_max) {
        errands_.push_front(std::move(done));
    } else {
        done.told({}, nullptr);
    }
}

void shared_results::disconnect()
{
    if (connection_) connection_->drop();
    connection_.reset();
}

void shared_results::give_up()
{
    is_reachable_ = false;
    disconnect();
    for (auto& each : std::exchange(errands_, {})) abandon(each);
}

}  // namespace pgtorii::core
