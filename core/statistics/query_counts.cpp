#include "core/statistics/query_counts.hpp"

#include <cmath>
#include <numeric>
#include <span>

namespace pgtorii::core {

namespace {

std::span<const std::uint64_t> calls_by_reason(const query_counts& counts)
{
    return std::span{counts.executions}.first(static_cast<std::size_t>(execution_kind::standby));
}

}  // namespace

std::chrono::nanoseconds latency_histogram::quantile(double share) const
{
    const auto total = std::accumulate(counts_.begin(), counts_.end(), std::uint64_t{0});
    if (total == 0) return {};
    const auto rank = static_cast<std::uint64_t>(std::ceil(share * static_cast<double>(total)));
    std::uint64_t seen = 0;
    for (std::size_t i = 0; i + 1 < bucket_count; ++i) {
        seen += counts_[i];
        if (seen < rank) continue;
        const auto units = ((i % 4 + 5) << (i / 4)) - 4;
        return std::chrono::nanoseconds{static_cast<std::int64_t>(units << unit_bits)};
    }
    return std::chrono::nanoseconds::max();
}

latency_histogram& latency_histogram::operator+=(const latency_histogram& other)
{
    std::uint32_t all_bits = 0;
    for (std::size_t i = 0; i < bucket_count; ++i) all_bits |= counts_[i] += other.counts_[i];
    if (all_bits > count_max) halve();
    return *this;
}

void latency_histogram::halve()
{
    for (auto& each : counts_) each /= 2;
}

void query_counts::extend(execution_kind kind, clock::duration earlier, std::uint64_t row_count,
                          clock::duration time, bool has_failed)
{
    // Take back the earlier count of this execution, unless a reset or an eviction has removed it.
    if (auto& counted = executions[static_cast<std::size_t>(kind)]; counted > 0) --counted;
    times.remove(earlier);
    add(has_failed ? execution_kind::error : kind, row_count, earlier + time);
    total_time -= earlier;
}

query_counts& query_counts::operator+=(const query_counts& other)
{
    for (std::size_t i = 0; i < executions.size(); ++i) executions[i] += other.executions[i];
    rows += other.rows;
    total_time += other.total_time;
    max_time = std::max(max_time, other.max_time);
    wait_time += other.wait_time;
    times += other.times;
    return *this;
}

std::uint64_t query_counts::primary_calls() const
{
    const auto counts = calls_by_reason(*this);
    return std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
}

std::uint64_t query_counts::calls() const
{
    using enum execution_kind;
    return primary_calls() + count(standby) + count(cache) + count(local);
}

std::optional<routing::reason> query_counts::primary_reason() const
{
    const auto counts = calls_by_reason(*this);
    const auto most = std::ranges::max_element(counts);
    if (*most == 0) return std::nullopt;
    return static_cast<routing::reason>(most - counts.begin());
}

clock::duration query_counts::mean_time() const
{
    return total_time / static_cast<std::int64_t>(std::max<std::uint64_t>(calls() + errors(), 1));
}

}  // namespace pgtorii::core
