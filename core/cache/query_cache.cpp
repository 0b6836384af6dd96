#include "core/cache/query_cache.hpp"

#include "core/cache/cache_key.hpp"
#include "core/cache/shared_results.hpp"

#include <algorithm>
#include <numeric>
#include <random>
#include <utility>

namespace pgtorii::core {

query_cache::query_cache(const result_store::limits& bounds, int worker_count,
                         std::function<std::uint64_t()> ticket_now)
    : tables(std::move(ticket_now)),
      results(bounds, static_cast<std::size_t>(worker_count),
              std::uint64_t{std::random_device{}()} << 32 | std::random_device{}())
{
    for (int i = 0; i < worker_count; ++i) counts_.push_back(std::make_unique<worker_counts>());
}

query_cache::~query_cache() = default;

void query_cache::invalidate_all()
{
    {
        pending_writes everything;  // also invalidates results that are still being recorded
        everything.add(tables.of({}, {}));
        everything.begin();
    }
    results.clear();
    if (shared) shared->invalidate_all();
}

void query_cache::invalidate(std::string_view database, std::uint64_t ticket)
{
    pending_writes everything;
    everything.add(tables.of(database, {}));
    everything.begin();
    everything.end(ticket);
    if (shared) invalidate_shared(*shared, database);
}

void invalidate_shared(shared_results& shared, std::string_view database)
{
    const std::vector names{table_versions::name_of(database, {})};
    shared.begin_writes(names, [&shared, names](std::string write_id) {
        shared.end_writes(names, std::move(write_id));
    });
}

std::unique_ptr<query_cache> query_cache::make(const config::settings& settings, int worker_count,
                                               std::function<std::uint64_t()> ticket_now)
{
    if (!settings.memory_cache_enabled) return nullptr;
    const result_store::limits bounds{
        .bytes_max = static_cast<std::size_t>(settings.memqcache_total_size),
        .count_max = static_cast<std::size_t>(settings.memqcache_max_num_cache),
        .life_time = settings.memqcache_expire};
    return std::make_unique<query_cache>(bounds, worker_count, std::move(ticket_now));
}

std::uint64_t cache_report::miss_count() const
{
    return std::accumulate(misses.begin(), misses.end(), std::uint64_t{0});
}

cache_report query_cache::report() const
{
    cache_report all{.is_on = true, .began = began_, .store = results.now()};
    for (const auto& each : counts_) {
        all.hits += each->hits.get();
        for (std::size_t i = 0; i < all.misses.size(); ++i) all.misses[i] += each->misses[i].get();
    }
    return all;
}

bool query_cache::forget(std::string_view database, std::string_view user, std::string_view sql)
{
    if (shared) {
        shared->invalidate_all();  // memcached cannot search by a key prefix
        return true;
    }
    std::string buffer;
    const cache_key head{buffer, database, user, sql};
    return results.erase_if(
        [&head](std::string_view each) { return each.starts_with(head.text()); });
}

cache_report report_of(const query_cache* cache)
{
    return cache ? cache->report() : cache_report{};
}

void pending_writes::add(table_versions::pointer written)
{
    const auto known = std::ranges::find(written_, written, &write::version);
    if (known == written_.end())
        written_.push_back({std::move(written), false});
    else
        known->keeps_results = false;
}

void pending_writes::suspend(table_versions::pointer version)
{
    if (!std::ranges::contains(written_, version, &write::version))
        written_.push_back({std::move(version), true});
}

void pending_writes::cancel()
{
    for (auto& each : written_) each.keeps_results = true;
}

void pending_writes::begin()
{
    for (; begun_count_ < written_.size(); ++begun_count_)
        written_[begun_count_].version->begin_write();
}

void pending_writes::end(std::uint64_t ticket)
{
    for (std::size_t i = 0; i < begun_count_; ++i) {
        if (written_[i].keeps_results)
            written_[i].version->cancel_write();
        else
            written_[i].version->end_write(ticket);
    }
    begun_count_ = 0;
    written_.clear();
    for (auto& each : std::exchange(announced_, {}))
        each.memcached->end_writes(std::move(each.tables), std::move(each.write_id));
}

void pending_writes::note_announced(shared_results& memcached, std::vector<std::string> tables,
                                    std::string write_id)
{
    announced_.push_back({&memcached, std::move(tables), std::move(write_id)});
}

bool pending_writes::is_announced(const std::string& table) const
{
    return std::ranges::any_of(announced_, [&table](const announcement& each) {
        return std::ranges::contains(each.tables, table);
    });
}

}  // namespace pgtorii::core
