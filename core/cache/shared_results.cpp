#include "core/cache/shared_results.hpp"

#include "core/base/time_limits.hpp"
#include "core/runtime/log/log.hpp"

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
constexpr std::chrono::seconds retry_delay{1};
/// How often a heartbeat request goes to memcached. It keeps even the shortest idle_timeout from
/// closing the connection, and detects a closed one.
constexpr std::chrono::milliseconds heartbeat_period{500};
static_assert(heartbeat_period * 10 < write_leases::lease_life);
constexpr std::chrono::minutes failure_log_interval{1};
constexpr std::size_t request_count_max = 10'000;
constexpr std::size_t batch_count_max = 64;
constexpr int try_count_max = 4;

std::string random_token()
{
    thread_local std::random_device source;
    return fmt::format("{:08x}{:08x}", source(), source());
}

std::vector<std::string> hashed_names(const std::vector<std::string>& tables)
{
    std::vector<std::string> names;
    for (const auto& each : tables) names.push_back(hashed_name(each));
    return names;
}

/// Returns a suffix for a table's version that changes every minute, or "" if `expired_processes`
/// is empty. Those pgtorii processes seem dead, but their statements may still commit at any time.
std::string expired_lease_suffix(const std::string& expired_processes)
{
    if (expired_processes.empty()) return {};
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return fmt::format("/{}/{}", expired_processes,
                       std::chrono::floor<std::chrono::minutes>(now).count());
}

/// Returns a `get` of the cache generation, the token in all item names. It is sent after commands
/// with noreply, so that there is a response to wait for.
std::string get_generation_command()
{
    return fmt::format("get {}\r\n", generation_item);
}

/// Returns memqcache_expire, capped at 30 days: memcached would interpret more as a Unix time.
long expiry_seconds_of(const config::settings& settings)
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
      expiry_seconds_(expiry_seconds_of(settings)),
      secret_(settings.memqcache_memcached_authkey.empty()
                  ? random_token() + random_token() + random_token() + random_token()
                  : settings.memqcache_memcached_authkey),
      addresses_(control.get_executor(), settings.memqcache_memcached_host,
                 settings.memqcache_memcached_port),
      hostname_(settings.memqcache_memcached_host),
      port_(settings.memqcache_memcached_port),
      leases_(random_token()),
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

void shared_results::add(request what)
{
    boost::asio::post(control_, [this, what = std::move(what)]() mutable {
        // The queue is full. A dropped request may be a write, so reconnect, which invalidates the
        // whole cache.
        if (requests_.size() >= request_count_max) {
            is_unresponsive_ = true;
            give_up();
        }
        // A write tries to connect even after a failure: memcached may be up again, and other
        // pgtorii processes may already be using it.
        const bool may_connect = !is_unresponsive_ && (what.is_write || is_reachable());
        if (tasks_.is_stopped() || (!connection_ && !may_connect)) {
            abandon(what);
            return;
        }
        if (std::exchange(is_heartbeat_only_, false) && connection_)
            connection_->set_deadline(clock::now() + fixed_limits.memcached);
        requests_.push_back(std::move(what));
        wake_.cancel();
    });
}

void shared_results::abandon(request& what)
{
    if (what.first) std::exchange(what.first, {})();
    if (what.callback) what.callback({}, nullptr);
}

void shared_results::lookup(std::vector<std::string> tables, std::string item,
                            std::function<void(lookup_result)> callback)
{
    const auto names = std::make_shared<const std::vector<std::string>>(hashed_names(tables));
    auto text = [this, names, item](const std::string& generation, bool is_retry) {
        std::string commands;
        for (const auto& each : *names) {
            // A retry creates the missing table versions. A version is missing if the table was not
            // written recently, or after an eviction.
            if (is_retry) commands += add_command(item_name(generation, 'v', each), random_token());
        }
        commands += "get";
        for (const auto& each : *names) commands += " " + item_name(generation, 'w', each);
        commands += leases_.items(generation);
        for (const auto& each : *names) commands += " " + item_name(generation, 'v', each);
        commands += " " + item_name(generation, 'r', item);
        return fmt::format("{} {}\r\n", commands, generation_item);
    };
    auto answer = [this, names, item, callback = std::move(callback)](const std::string& generation,
                                                                      const values* found) {
        lookup_result seen;
        if (!found) {
            callback(std::move(seen));
            return true;
        }
        seen.what = lookup_result::kind::known;
        for (const auto& each : *names) {
            const auto writers = leases_.judge(generation, each, *found);
            if (writers.is_written) seen.what = lookup_result::kind::being_written;
            const auto* const version = value_of(*found, item_name(generation, 'v', each));
            if (!version) return false;
            seen.versions.push_back(*version + expired_lease_suffix(writers.expired_processes));
        }
        if (const auto* const result = value_of(*found, item_name(generation, 'r', item)))
            seen.result = *result;
        callback(std::move(seen));
        return true;
    };
    add({.text = std::move(text), .callback = std::move(answer)});
}

void shared_results::keep(std::string item, std::string sealed)
{
    add({.text = [this, item = std::move(item),
                  sealed = std::move(sealed)](const std::string& generation, bool) {
        return set_command(item_name(generation, 'r', item), sealed, expiry_seconds_) +
               get_generation_command();
    }});
}

void shared_results::begin_writes(std::vector<std::string> tables,
                                  std::function<void(std::string)> callback)
{
    const auto write = std::to_string(++write_count_);
    auto text = [this](const std::string& generation, bool) {
        return leases_.renew(generation) + get_generation_command();
    };
    auto answer = [write, callback = std::move(callback)](const std::string&, const values*) {
        callback(write);
        return true;
    };
    add({.text = std::move(text),
         .callback = std::move(answer),
         .first = [this, write, names = hashed_names(tables)] { leases_.begin(write, names); },
         .is_write = true});
}

/// Gives the tables new versions before it withdraws the write, so a reader that sees no write in
/// progress also sees those versions. This is needed even if the cache was reset (a new generation)
/// during the write, because it may contain results from before the write's end.
void shared_results::end_writes(std::vector<std::string> tables, std::string write_id)
{
    auto text = [this, names = hashed_names(tables)](const std::string& generation, bool) {
        std::string commands;
        for (const auto& each : names)
            commands += set_command(item_name(generation, 'v', each), random_token());
        return commands + leases_.renew(generation) + get_generation_command();
    };
    add({.text = std::move(text),
         .callback = [](const std::string&, const values*) { return true; },
         .first = [this, write_id = std::move(write_id)] { leases_.end(write_id); },
         .is_write = true});
}

void shared_results::invalidate_all()
{
    add({.text = [](const std::string&, bool) {
        return set_command(generation_item, random_token()) + get_generation_command();
    }});
}

/// Returns a request that renews this process's lease (its expiring list of tables being written)
/// in memcached. If the cache generation has changed, the request is retried at once, which
/// announces the writes in progress again.
shared_results::request shared_results::heartbeat()
{
    auto text = [this](const std::string& generation, bool) {
        return fmt::format("{}get{} {}\r\n", leases_.renew(generation), leases_.items(generation),
                           generation_item);
    };
    auto answer = [this](const std::string& generation, const values* found) {
        if (found) leases_.check_listing(generation, *found);
        return true;
    };
    return {.text = std::move(text), .callback = std::move(answer)};
}

awaitable<> shared_results::serve()
{
    bool is_second_try = false;
    while (!tasks_.is_stopped()) {
        if (!connection_ && !co_await open()) {
            give_up();
            co_await sleep_until(clock::now() + retry_delay);
        } else if (requests_.empty() && clock::now() < heartbeat_at_) {
            co_await sleep_until(heartbeat_at_);
        } else if (co_await send_next_batch()) {
            is_second_try = false;
        } else if (!is_unresponsive_ && !tasks_.is_stopped() &&
                   !std::exchange(is_second_try, true)) {
            // memcached has closed the connection: reconnect and resend once. Commands that it has
            // run already do no harm, because the next connection uses new item names.
            disconnect();
        } else {
            is_unresponsive_ = true;
            give_up();
            if (tasks_.is_stopped()) break;
            log(config::message_level::warning, "memcached is not responding",
                "Reads bypass the query cache until it responds.");
            co_await sleep_until(clock::now() + retry_delay);
        }
    }
}

/// A new request interrupts the sleep.
awaitable<> shared_results::sleep_until(clock::time_point until)
{
    wake_.expires_at(until);
    const auto woken = co_await wake_.async_wait(tuple_token);
    static_cast<void>(woken);
}

/// Sends the requests at the head of the queue, and a heartbeat if one is due. If the connection
/// fails, requeues the unanswered requests and returns false.
awaitable<bool> shared_results::send_next_batch()
{
    is_heartbeat_only_ = requests_.empty();
    std::deque<request> batch;
    if (const auto now = clock::now(); now >= heartbeat_at_) {
        heartbeat_at_ = now + heartbeat_period;
        batch.push_back(heartbeat());
    }
    while (!requests_.empty() && batch.size() < batch_count_max) {
        batch.push_back(std::move(requests_.front()));
        requests_.pop_front();
    }
    const auto connection = connection_;
    const bool is_answered = co_await send_batch(batch);
    is_heartbeat_only_ = false;
    if (is_answered) co_return true;
    if (connection->is_late()) is_unresponsive_ = true;
    std::ranges::move(requests_, std::back_inserter(batch));
    requests_ = std::move(batch);
    co_return false;
}

/// Connects and invalidates the shared cache by starting a new generation of item names, because
/// the other pgtorii processes have missed any writes made while this one was disconnected.
awaitable<bool> shared_results::open()
{
    const auto began = clock::now();
    const std::chrono::milliseconds limit = is_unresponsive_ ? retry_delay : fixed_limits.memcached;
    const auto found = co_await addresses_.resolve(began + limit);
    if (!found) {
        is_unresponsive_ = true;
        log_connect_failure("could not resolve host name");
        co_return false;
    }
    const auto opened = std::make_shared<runtime::control_connection>(control_.get_executor());
    const auto failure =
        co_await ha::connect(*opened, *found, hostname_, nullptr, limit, began + limit);
    is_unresponsive_ = failure && clock::now() - began >= fixed_limits.memcached;
    if (failure) log_connect_failure(failure.message());
    if (failure || tasks_.is_stopped()) co_return false;
    connection_ = opened;
    input_.clear();
    generation_ = random_token();
    std::deque<request> first;
    first.push_back({.text = [this](const std::string& generation, bool) {
        // Announce the writes in progress before another process can use the generation.
        return leases_.renew(generation) + set_command(generation_item, generation) +
               get_generation_command();
    }});
    const bool is_answered = co_await send_batch(first);
    if (opened->is_late()) is_unresponsive_ = true;
    is_reachable_ = is_answered && connection_;
    if (!is_reachable()) log_connect_failure("no response");
    co_return is_reachable();
}

void shared_results::log_connect_failure(std::string_view why)
{
    const auto now = clock::now();
    if (tasks_.is_stopped() || now < quiet_until_) return;
    quiet_until_ = now + failure_log_interval;
    log(config::message_level::warning,
        fmt::format("could not connect to memcached on \"{}:{}\": {}", hostname_, port_, why),
        "Reads bypass the query cache until the connection is established.");
}

/// Pipelines the requests and reads their responses. Returns false if the connection has failed;
/// `batch` then holds the unanswered requests.
awaitable<bool> shared_results::send_batch(std::deque<request>& batch)
{
    const auto connection = connection_;
    const auto sent_generation = generation_;
    connection->set_deadline(clock::now() +
                             (is_heartbeat_only_ ? retry_delay : fixed_limits.memcached));
    std::string out;
    leases_.adopt_process_list();
    for (auto& each : batch) {
        if (each.first) std::exchange(each.first, {})();
        out += each.text(sent_generation, each.tries > 0);
    }
    if (co_await connection->send(std::as_bytes(std::span{out}))) co_return false;
    while (!batch.empty()) {
        memcached_response answer;
        if (!co_await read_answer(answer)) co_return false;
        auto done = std::move(batch.front());
        batch.pop_front();
        complete(std::move(done), answer.found(), sent_generation);
    }
    connection->set_deadline(clock::time_point::max());
    co_return true;
}

awaitable<bool> shared_results::read_answer(memcached_response& into)
{
    std::array<std::byte, 16 * 1024> buffer;
    const auto connection = connection_;
    while (!into.take(input_)) {
        if (into.is_broken()) is_unresponsive_ = true;
        if (into.is_broken() || !connection) co_return false;
        const auto got = co_await connection->receive(buffer);
        if (!got || tasks_.is_stopped()) co_return false;
        input_.append(reinterpret_cast<const char*>(buffer.data()), *got);
    }
    co_return true;
}

/// Passes a response to its request's callback. Retries the request instead if the cache generation
/// (the token in all item names) has changed since it was sent.
void shared_results::complete(request done, const values& found, const std::string& sent_generation)
{
    const auto* const now = value_of(found, std::string{generation_item});
    if (now) generation_ = *now;
    if (generation_ != sent_generation) heartbeat_at_ = {};
    leases_.note_process_list(sent_generation, found);
    if (!now) invalidate_all();  // memcached has lost the generation, and perhaps other items
    if (!done.callback ||
        (now && *now == sent_generation && done.callback(sent_generation, &found)))
        return;
    if (now && ++done.tries < try_count_max) {
        requests_.push_front(std::move(done));
    } else {
        done.callback({}, nullptr);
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
    for (auto& each : std::exchange(requests_, {})) abandon(each);
}

}  // namespace pgtorii::core
