#include "core/catalog/catalog_reader.hpp"

#include "core/runtime/log/log.hpp"
#include "routing/catalog/queries.hpp"
#include "routing/rules/choose_node.hpp"
#include "routing/sql/lexer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <exception>
#include <random>

namespace pgtorii::core {

using routing::entry_key;
using routing::entry_kind;
using runtime::task;
using failure_kind = internal_connection::error::kind;

namespace {

/// Returns the time between catalog checks, which find DDL that bypassed pgtorii. A cache entry
/// stays valid for at most two intervals.
clock::duration check_interval(const config::settings& settings)
{
    const clock::duration interval = settings.catalog_check_interval;
    const clock::duration expire = settings.relcache_expire;
    return expire.count() > 0 ? std::min(interval, expire / 2) : interval;
}

std::size_t catalog_bytes_max(const config::settings& settings)
{
    constexpr std::size_t unit_bytes = 128UL * 1024;
    return static_cast<std::size_t>(std::max(settings.relcache_size, 8)) * unit_bytes;
}

/// Returns true for a key whose query can fail for a reason that concerns only its own session.
bool may_fail_for_session(const entry_key& key)
{
    return key.kind == entry_kind::search_path || key.kind == entry_kind::converted_name ||
           std::ranges::any_of(key.name, routing::is_high);
}

/// Returns the first user-defined relation among `keys` that the cache lacks, or zero.
routing::oid first_new_table(const database_catalog& catalog, const std::vector<entry_key>& keys)
{
    const auto found = std::ranges::find_if(keys, [&catalog](const entry_key& each) {
        return each.kind == entry_kind::relation && each.object >= routing::first_user_oid &&
               !catalog.peek(each);
    });
    return found == keys.end() ? 0 : found->object;
}

void log_lookup(config::message_level level, const pool& of, const std::string& message,
                std::string_view detail)
{
    runtime::log::write(level, {.process_kind = "CHILD", .user = of.user, .database = of.database},
                        {.message = message, .detail = detail});
}

}  // namespace

catalog_reader::~catalog_reader()
{
    // The worker is stopping, so discard the queued lookups. The sessions of other workers continue
    // after catalog_wait_timeout.
    while (!has_stopped_ && !catalog_.lookups.try_stop()) catalog_.lookups.take(0);
}

void catalog_reader::take_requests()
{
    for (auto& each : catalog_.lookups.take(lookups_.size() + checks_.size())) {
        auto& list = each.text ? lookups_ : checks_;
        list.push_back({std::move(each)});
    }
    if (check_ && check_->keys.empty()) {
        catalog_.end_check(*check_);
        check_.reset();
    }
    while (!check_ && !checks_.empty() && catalog_.last_check() >= checks_.front().asked_at)
        finish(checks_, 0);
}

void catalog_reader::finish(std::deque<pending>& list, std::size_t position)
{
    if (list[position].wake) finished_.push_back(std::move(list[position].wake));
    list.erase(list.begin() + static_cast<std::ptrdiff_t>(position));
}

void catalog_reader::wake_finished()
{
    for (const auto& wake : std::exchange(finished_, {})) wake();
}

bool catalog_reader::must_begin_check()
{
    if (lookups_.empty() || lookups_.front().round_count > 0 || catalog_.is_confirmed(clock::now()))
        return !check_ && !checks_.empty();
    auto& first = lookups_.front();
    ++first.round_count;
    checks_.push_front(
        {{.pool = first.pool, .space = first.space, .text = nullptr, .asked_at = first.asked_at}});
    return true;
}

/// Returns the keys that the oldest lookups still need, and finishes the lookups that need none.
std::vector<entry_key> catalog_reader::missing_keys()
{
    constexpr std::size_t batch_max = 32;
    constexpr unsigned round_count_max = 2000;  // each level of nested calls takes two rounds
    std::vector<entry_key> keys;
    for (std::size_t i = 0; i < std::min(lookups_.size(), batch_max);) {
        auto& each = lookups_[i];
        auto missing =
            catalog_.resolve(*each.space, *each.text, catalog_.min_revision_for(each.floor))
                .missing;
        if (missing.empty() || home_.loop.now() < each.space->retry_at.load() ||
            (i == 0 && ++each.round_count > round_count_max)) {
            finish(lookups_, i);
            continue;
        }
        if (i++ > 0) std::erase_if(missing, may_fail_for_session);
        std::ranges::move(missing, std::back_inserter(keys));
    }
    catalog_.add_stale(keys);
    return keys;
}

/// Returns the node to run catalog queries on, or -1. Without a primary, any server is acceptable,
/// so that reads can continue.
int catalog_reader::choose_node(bool wants_primary) const
{
    const auto& view = *home_.view;
    const auto is_open = [&view](int id) {
        return view.is_valid(id) && !view.nodes[static_cast<std::size_t>(id)].is_closed;
    };
    const auto& settings = *home_.settings;
    // Use a standby only if there was no recent DDL, which it may not have replayed.
    if (settings.relcache_query_target == config::catalog_node::load_balance_node &&
        !wants_primary &&
        catalog_.is_unchanged_since(clock::now() - 2 * settings.catalog_check_interval)) {
        thread_local std::minstd_rand random{std::random_device{}()};
        const bool has_standby = connection_.link() && node_ != view.primary;
        const int node =
            has_standby
                ? node_
                : routing::choose_node(view, nullptr, std::uniform_real_distribution<>{}(random));
        if (is_open(node)) return node;
    }
    if (is_open(view.primary)) return view.primary;
    const auto other = std::ranges::find_if(
        view.nodes, [&](const auto& each) { return is_open(each.id) && !each.is_astray; });
    return other == view.nodes.end() ? -1 : other->id;
}

task<> catalog_reader::commit()
{
    committed_at_ = clock::now();
    if (!connection_.link() || connection_.link()->status == 'I') co_return;
    connection_.query("COMMIT");
    (void)co_await connection_.exchange();
}

task<catalog_reader::outcome> catalog_reader::connect(const lookup_request& request,
                                                      bool wants_primary)
{
    node_ = choose_node(wants_primary);
    // Commit regularly, because the transaction holds locks on catalogs.
    if (clock::now() - committed_at_ > std::chrono::milliseconds{100}) co_await commit();
    const auto* const link = connection_.link();
    if (link && link->owning_pool() == request.pool && link->node() == node_)
        co_return std::nullopt;
    co_await commit();
    connection_.release();
    if (node_ < 0)
        co_return internal_connection::error{failure_kind::no_server, "No server is available."};
    co_return co_await connection_.open_with_retry(request.pool, node_);
}

/// Invalidates cached defaults and results after a server has reloaded its configuration, which
/// changes the settings of open sessions too.
void catalog_reader::note_reloads()
{
    if (!catalog_.note_reload_count(catalogs_.reload_count())) return;
    home_.links.doubt_defaults();
    observers_.invalidate_results(database_);
}

task<catalog_reader::outcome> catalog_reader::begin_check(const lookup_request& request)
{
    database_catalog::check new_check{clock::now(), check_interval(*home_.settings), {}};
    if (const auto expire = home_.settings->relcache_expire; expire.count() > 0)
        new_check.path_lifetime = std::min<clock::duration>(new_check.path_lifetime, expire / 2);
    // Save a round trip if another database's catalog check has just read the primary's snapshot.
    if (auto last = catalogs_.last_snapshot();
        catalog_.is_confirmed(new_check.began) &&
        last.asked_at >= std::max(request.asked_at, new_check.began - new_check.interval / 10)) {
        new_check.began = last.asked_at;
        new_check.snapshot = std::move(last.value);
        note_reloads();
        catalog_.begin_check(check_.emplace(std::move(new_check)));
        co_return std::nullopt;
    }
    if (auto failure = co_await connect(request, true)) co_return failure;
    new_check.began = clock::now();
    const auto take_snapshot = [&](std::uint32_t tag, std::span<const std::byte> body) {
        std::array<std::string_view, 1> value;
        if (!routing::read_row(body, value)) return false;
        if (tag == 1)
            new_check.snapshot = value[0];
        else if (tag == 3)
            catalogs_.note_load_time(node_, value[0]);
        else if (const auto observed = routing::effect_check::read(value[0]))
            catalog_.keep_counters(observed->shared);
        return true;
    };
    connection_.query(routing::queries::snapshot, 1);
    connection_.query(routing::queries::load_time, 3);
    // Read the system catalogs' statistics counters before the first entry is cached. Without that
    // baseline, the first statement with unknown effects would be suspected of DDL.
    if (!catalog_.peek({}) && request.space->failure_count == 0)
        connection_.query(routing::queries::effect_check, 2);
    auto failure = co_await connection_.exchange(take_snapshot);
    observers_.counters.count_internal(query_purpose::catalog_check,
                                       clock::now() - new_check.began);
    if (failure) co_return failure;
    if (!new_check.snapshot.empty()) catalogs_.note_snapshot({new_check.snapshot, new_check.began});
    note_reloads();
    catalog_.begin_check(check_.emplace(std::move(new_check)));
    co_return std::nullopt;
}

/// A name or function body that is invalid in an encoding fails its query each time. Stores empty
/// entries for the objects that may be the cause; statements that use them then have unknown
/// effects.
bool catalog_reader::skip_unreadable(const internal_connection::error& failure,
                                     const fetched_rows& rows, routing::revision read_at)
{
    if (failure.sqlstate != "22021" && failure.sqlstate != "22P05") return false;
    database_catalog::entry_list entries;
    for (const auto& [key, unused] : rows) {
        const auto known = catalog_.peek(key);
        const bool is_suspect =
            key.object != 0 || (may_fail_for_session(key) && (!known || !known->exists()));
        if (query_tag(key.kind) == failure.tag && is_suspect)
            entries.emplace_back(key, std::make_shared<routing::catalog_entry>());
    }
    if (entries.empty()) return false;
    if (check_)
        std::erase_if(check_->keys, [&](const auto& key) {
            return std::ranges::count(entries, key,
                                      &database_catalog::entry_list::value_type::first) > 0;
        });
    store(std::move(entries), read_at);
    return true;
}

void catalog_reader::store(database_catalog::entry_list entries, routing::revision read_at)
{
    const auto change = catalog_.put(std::move(entries), read_at, node_ == home_.view->primary,
                                     observers_.require_replay);
    if (change >= routing::catalog_store::change::code) observers_.invalidate_results(database_);
}

task<> catalog_reader::store_rows(const fetched_rows& rows, routing::revision read_at)
{
    database_catalog::entry_list entries;
    auto yield_at = clock::now() + std::chrono::milliseconds{2};
    for (const auto& [key, found] : rows) {
        entries.emplace_back(key, routing::make_entry(key, found, catalog_.peek(key)));
        if (clock::now() < yield_at) continue;
        // Parsing definitions is slow, so let this worker's sessions run.
        (void)co_await connection_.pause(std::chrono::milliseconds{1});
        yield_at = clock::now() + std::chrono::milliseconds{2};
    }
    store(std::move(entries), read_at);
}

task<catalog_reader::outcome> catalog_reader::read(const lookup_request& request,
                                                   std::vector<entry_key> keys)
{
    constexpr std::size_t check_batch_max = 256;
    const auto purpose =
        keys.empty() ? query_purpose::catalog_check : query_purpose::catalog_lookup;
    // Rows from a standby must not replace entries that were read from the primary.
    const bool wants_primary = check_ || std::ranges::any_of(keys, [this](const auto& each) {
                                   return catalog_.peek(each) != nullptr;
                               });
    if (auto failure = co_await connect(request, wants_primary)) co_return failure;
    const auto new_table = first_new_table(catalog_, keys);
    fetched_rows rows;
    for (auto& each : keys) rows.try_emplace(std::move(each));
    const auto checked_count = check_ ? std::min(check_->keys.size(), check_batch_max) : 0;
    if (check_) {
        for (const auto& each : std::span{check_->keys}.last(checked_count)) rows.try_emplace(each);
    }
    const auto read_at = catalog_.revision();
    const auto began = clock::now();
    auto failure = co_await fetch_rows(connection_, *request.space, rows);
    const auto length = clock::now() - began;
    observers_.counters.count_internal(purpose, length);
    if (failure && skip_unreadable(*failure, rows, read_at)) co_return std::nullopt;
    if (failure) co_return failure;
    if (length > std::chrono::seconds{1}) {
        log_lookup(config::message_level::log, *request.pool,
                   fmt::format("catalog lookup on node {} took {} ms", node_,
                               std::chrono::floor<std::chrono::milliseconds>(length).count()),
                   "Statements that wait longer than catalog_wait_timeout go to the primary.");
    }
    co_await store_rows(rows, read_at);
    if (check_) check_->keys.resize(check_->keys.size() - checked_count);
    request.space->failure_count = 0;
    if (new_table != 0 && home_.settings->catalog_read_ahead && node_ == home_.view->primary &&
        catalog_.note_new_table(catalog_bytes_max(*home_.settings)))
        co_await read_ahead(request.space, new_table);
    co_return std::nullopt;
}

/// Reads tables near `table` that the cache lacks, because a query costs much more than one of its
/// rows. No request depends on them, so a failure only closes the connection.
task<> catalog_reader::read_ahead(routing::catalog_namespace_ptr space, routing::oid table)
{
    constexpr std::size_t key_count_max = 192;  // three for each table
    const auto began = clock::now();
    std::vector<table_name> tables;
    if (co_await fetch_nearby_tables(connection_, table, tables)) co_return;
    fetched_rows rows;
    for (const auto& [object, name] : tables) {
        if (rows.size() >= key_count_max) break;
        for (const auto& key : {entry_key{entry_kind::relation_name, 0, name},
                                entry_key{entry_kind::relation, object},
                                entry_key{entry_kind::relation_writes, object}}) {
            if (!catalog_.peek(key)) rows.try_emplace(key);
        }
    }
    const auto read_at = catalog_.revision();
    outcome failure;
    if (!rows.empty()) failure = co_await fetch_rows(connection_, *space, rows);
    observers_.counters.count_internal(query_purpose::catalog_lookup, clock::now() - began);
    if (!failure) co_await store_rows(rows, read_at);
}

void catalog_reader::fail(const lookup_request& request, const internal_connection::error& failure)
{
    using std::chrono::seconds;
    connection_.close();
    // A prepared statement is missing: a function may have run DEALLOCATE ALL on that connection.
    // Retry once on another.
    if (failure.sqlstate == "26000" && !std::exchange(has_retried_, true)) return;
    const unsigned count = request.space->failure_count++;
    constexpr seconds backoff_max{30};
    seconds backoff{1};
    if (failure.what == failure_kind::not_admitted) backoff = backoff_max;
    if (failure.what == failure_kind::query_failed)
        backoff = std::min(seconds{1 << std::min(count, 5U)}, backoff_max);
    request.space->retry_at = clock::now() + backoff;
    // Log connection failures only rarely, because the health check reports a server that is down.
    constexpr unsigned report_rate = 64;
    constexpr unsigned first_warning = 3;
    if (count % report_rate == first_warning || failure.what == failure_kind::query_failed) {
        log_lookup(
            count < first_warning ? config::message_level::log : config::message_level::warning,
            *request.pool, fmt::format("catalog lookup failed on node {}", node_), failure.message);
    }
    for (auto* const list : {&lookups_, &checks_}) {
        for (auto i = list->size(); i > 0; --i) {
            if ((*list)[i - 1].space == request.space) finish(*list, i - 1);
        }
    }
    if (checks_.empty()) check_.reset();
}

/// Sends the next batch of queries. Returns false if there is nothing to do.
task<bool> catalog_reader::step()
{
    take_requests();
    const bool begins_check = must_begin_check();
    auto keys = begins_check ? std::vector<entry_key>{} : missing_keys();
    if (keys.empty() && checks_.empty()) co_return false;
    wake_finished();
    // Do not evict in the middle of a lookup, which may need more memory than the limit.
    if (!keys.empty() && lookups_.front().round_count == 1 &&
        catalog_.trim(catalog_bytes_max(*home_.settings)))
        observers_.invalidate_results(database_);
    const lookup_request request = keys.empty() ? checks_.front() : lookups_.front();
    outcome failure;
    try {
        if (begins_check)
            failure = co_await begin_check(request);
        else
            failure = co_await read(request, std::move(keys));
    } catch (const std::exception& thrown) {
        failure = {failure_kind::query_failed, thrown.what()};
    }
    if (failure) fail(request, *failure);
    co_return true;
}

/// Returns true if the connection is worth keeping for a moment. It has the plans of the queries,
/// and would be closed on release if it exceeds a limit.
bool catalog_reader::expects_more_lookups()
{
    constexpr std::size_t burst_count_min = 4;
    constexpr std::size_t long_burst_count = 100;
    if (!connection_.link()) return false;
    const auto count = catalog_.lookups.count_burst();
    const auto& pool = *connection_.link()->owning_pool();
    return (count > burst_count_min && home_.links.is_over_limit(pool, node_)) ||
           (count > long_burst_count && !link_pool::has_waiters(pool));
}

task<> catalog_reader::run()
{
    while (!has_stopped_) {
        while (co_await step()) {
        }
        if (expects_more_lookups()) {
            wake_finished();
            if (co_await connection_.pause(std::chrono::milliseconds{20})) continue;
        }
        co_await commit();
        // Release the connection before waking the sessions, so that they reuse it and open no
        // other.
        connection_.release();
        wake_finished();
        has_stopped_ = catalog_.lookups.try_stop();
    }
}

}  // namespace pgtorii::core
