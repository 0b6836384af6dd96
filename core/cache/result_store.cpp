#include "core/cache/result_store.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <bit>
#include <cstring>

namespace pgtorii::core {

namespace {

/// The memory overhead of an entry, besides its strings.
constexpr std::size_t entry_bytes = 400;
constexpr std::size_t bucket_count_max = std::size_t{1} << 20;

}  // namespace

result_store::result_store(const limits& bounds, std::size_t reader_count, std::uint64_t seed)
    : limits_(bounds),
      seed_(seed),
      epochs_(reader_count),
      // At most one bucket per kilobyte, because a useful result takes at least that much.
      buckets_(std::bit_ceil(std::clamp<std::size_t>(
          std::min(bounds.count_max, bounds.bytes_max / 1024), 64, bucket_count_max)))
{
}

result_store::~result_store()
{
    for (auto* const each : order_) delete each;
}

/// Mixes sixteen bytes at a time as wyhash does, by folding the halves of a 128-bit product.
std::uint64_t result_store::hash_of(std::string_view key) const
{
    const auto mix = [](std::uint64_t one, std::uint64_t other) {
        const auto product = static_cast<__uint128_t>(one) * other;
        return static_cast<std::uint64_t>(product) ^ static_cast<std::uint64_t>(product >> 64);
    };
    constexpr std::uint64_t odd = 0xa076'1d64'78bd'642fU;
    std::uint64_t hash = mix(seed_ ^ odd, key.size() ^ 0xe703'7ed1'a0b4'28dbU);
    std::uint64_t parts[2]{};
    for (; key.size() >= sizeof parts; key.remove_prefix(sizeof parts)) {
        std::memcpy(parts, key.data(), sizeof parts);
        hash = mix(hash ^ parts[0], parts[1] ^ seed_);
    }
    parts[0] = parts[1] = 0;
    std::memcpy(parts, key.data(), key.size());
    return mix(hash ^ parts[0], parts[1] ^ seed_);
}

result_store::entry* result_store::find_entry(std::string_view key, std::uint64_t hash)
{
    for (auto* each = bucket_of(hash).load(); each; each = each->next.load()) {
        if (each->hash == hash && each->key == key) return each;
    }
    return nullptr;
}

void result_store::retire(entry& victim)
{
    auto* before = &bucket_of(victim.hash);
    while (before->load() != &victim) before = &before->load()->next;
    // The entry's own `next` stays intact, so a reader that has reached the entry can continue.
    before->store(victim.next.load());
    order_.erase(victim.position);
    bytes_ -= victim.bytes;
    retired_.push_back({std::unique_ptr<entry>{&victim}, epochs_.note_retired()});
}

void result_store::destroy_retired()
{
    while (!retired_.empty() && epochs_.may_destroy(retired_.front().retired_at))
        retired_.pop_front();
}

/// Second-chance eviction: entries that were not used since the last pass are evicted first.
void result_store::evict()
{
    // Limited, because if all entries are in use, examining each one would delay the caller.
    int second_chances = 100;
    while (bytes_ > limits_.bytes_max || order_.size() > limits_.count_max) {
        auto& oldest = *order_.front();
        const bool is_wanted = oldest.result.is_valid() && oldest.was_used.exchange(false);
        if (is_wanted && second_chances-- > 0) {
            order_.splice(order_.end(), order_, order_.begin());
            continue;
        }
        retire(oldest);
        ++evicted_count_;
    }
}

void result_store::add(std::string key, cached_result result)
{
    auto new_entry = std::make_unique<entry>();
    new_entry->hash = hash_of(key);
    new_entry->bytes = entry_bytes + key.size() + result.description.size() + result.rows.size() +
                       result.dependencies.size() * sizeof(table_dependency);
    new_entry->key = std::move(key);
    new_entry->expires_at = limits_.life_time.count() > 0 ? result.made_at + limits_.life_time
                                                          : clock::time_point::max();
    new_entry->result = std::move(result);
    if (new_entry->bytes > limits_.bytes_max || limits_.count_max == 0) return;

    const std::lock_guard guard{mutex_};
    if (auto* const older = find_entry(new_entry->key, new_entry->hash)) retire(*older);
    auto& bucket = bucket_of(new_entry->hash);
    new_entry->next.store(bucket.load());
    new_entry->position = order_.insert(order_.end(), new_entry.get());
    bytes_ += new_entry->bytes;
    bucket.store(new_entry.release());
    evict();
    destroy_retired();
}

void result_store::erase(std::string_view key)
{
    const std::lock_guard guard{mutex_};
    if (auto* const found = find_entry(key, hash_of(key))) retire(*found);
    destroy_retired();
}

void result_store::clear()
{
    erase_if([](std::string_view) { return true; });
}

result_store::usage result_store::now() const
{
    const std::lock_guard guard{mutex_};
    return {.count = order_.size(),
            .bytes = bytes_,
            .bytes_max = limits_.bytes_max,
            .count_max = limits_.count_max,
            .evicted_count = evicted_count_};
}

}  // namespace pgtorii::core
