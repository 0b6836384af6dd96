#include "core/statistics/query_table.hpp"

#include "routing/sql/fact_table.hpp"

#include <algorithm>
#include <cmath>
#include <random>
#include <utility>
#include <vector>

namespace pgtorii::core {

namespace {

/// An entry's cost protects it from eviction half as much after this time.
constexpr std::chrono::duration<double> cost_half_life = std::chrono::hours{1};

/// Each execution adds a fixed cost, because cache hits take almost no time.
clock::duration cost_of(const query_counts& counts)
{
    constexpr std::chrono::microseconds cost_of_call{100};
    return counts.total_time +
           cost_of_call * static_cast<std::int64_t>(counts.calls() + counts.errors());
}

}  // namespace

std::uint64_t query_table::owner_of(std::string_view login_user, std::string_view user,
                                    std::string_view database)
{
    static const auto seed = std::uint64_t{std::random_device{}()} << 32 | std::random_device{}();
    using routing::hash_of;
    return hash_of(login_user, hash_of(user, hash_of(database, seed))) | 1U;
}

std::size_t query_table::bytes_of(const query_identity& identity)
{
    constexpr std::size_t overhead = 160;  // map node, bucket, reference count, allocator headers
    return sizeof(key) + sizeof(entry) + sizeof identity + overhead + identity.login_user.size() +
           identity.user.size() + identity.database.size() + identity.text.size();
}

query_table::handle query_table::find(key wanted)
{
    const auto found = entries_.find(wanted);
    if (found == entries_.end()) return nullptr;
    recent_[key_hash{}(wanted) % recent_.size()] = &found->second;
    return use(found->second);
}

query_table::handle query_table::insert(key wanted, query_identity identity, clock::time_point now)
{
    const auto bytes = bytes_of(identity);
    if (bytes_ + bytes > bytes_max_ && bytes <= bytes_max_ && now != stuck_at_) {
        age(now);
        // An eviction pass reads all entries, so make it rare by freeing an eighth of the table.
        evict_down_to((bytes_max_ - bytes) / 8 * 7);
        if (bytes_ + bytes > bytes_max_) stuck_at_ = now;
    }
    if (bytes_ + bytes > bytes_max_) {
        ++evictions_;
        return nullptr;
    }
    bytes_ += bytes;
    auto& made = entries_[wanted];
    made.id = wanted;
    made.row.identity = std::make_shared<const query_identity>(std::move(identity));
    return use(made);
}

void query_table::age(clock::time_point now)
{
    // Decay each entry's cost by the time since the last call, but by half at most, because some of
    // the cost may be recent.
    const auto halvings = std::min((now - std::exchange(aged_at_, now)) / cost_half_life, 1.0);
    const auto lost_share = 1 - std::exp2(-halvings);
    for (auto& [id, each] : entries_) {
        const auto cost = cost_of(each.row.counts) - each.decayed_cost;
        each.decayed_cost += std::chrono::duration_cast<clock::duration>(cost * lost_share);
    }
}

void query_table::evict_down_to(std::size_t bytes)
{
    if (bytes_ <= bytes) return;
    recent_.fill(nullptr);
    using candidate = std::pair<clock::duration, decltype(entries_)::iterator>;
    std::vector<candidate> candidates;
    for (auto at = entries_.begin(); at != entries_.end(); ++at) {
        const auto& each = at->second;
        if (each.use_count == 0)
            candidates.emplace_back(cost_of(each.row.counts) - each.decayed_cost, at);
    }
    std::ranges::sort(candidates, {}, &candidate::first);
    for (const auto& [cost, at] : candidates) {
        if (bytes_ <= bytes) return;
        bytes_ -= bytes_of(*at->second.row.identity);
        entries_.erase(at);
        ++evictions_;
    }
}

void query_table::resize(std::size_t bytes_max)
{
    const bool was_enabled = std::exchange(bytes_max_, bytes_max) > 0;
    if (was_enabled != is_enabled()) reset();
    evict_down_to(bytes_max_);
}

void query_table::reset()
{
    evict_down_to(0);
    for (auto& [id, running] : entries_) {
        running.row.counts = {};
        running.decayed_cost = {};
    }
    evictions_ = 0;
    since_ = std::chrono::system_clock::now();
}

query_report query_table::report() const
{
    query_report made{{}, evictions_, bytes_, bytes_max_, since_};
    if (!is_enabled()) return made;
    made.rows.reserve(entries_.size());
    for (const auto& [id, each] : entries_) {
        if (!each.row.counts.is_empty()) made.rows.push_back(each.row);
    }
    return made;
}

}  // namespace pgtorii::core
