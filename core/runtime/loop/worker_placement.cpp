#include "core/runtime/loop/worker_placement.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace pgtorii::runtime {

namespace {

/// A thread is full if it uses this share of a CPU.
constexpr double full_cpu_share = 0.8;

/// A thread that cannot get so much CPU time is full if its turns take this share of the time, for
/// longer than a passing stall.
constexpr double full_turn_share = 0.9;
constexpr std::chrono::milliseconds stall_max{500};

/// The load that two threads may have together to be merged. One thread needs less for the same
/// work, so a steady load is not split again.
constexpr double merged_load_max = 0.85;

/// The delay doubles whenever a merge is undone within `regret_time`, as between bursts.
constexpr std::chrono::seconds merge_delay_min{1};
constexpr std::chrono::seconds merge_delay_max{64};
constexpr std::chrono::seconds regret_time{10};

/// A thread that has not reported for this long is idle or stalled. Joining it gains nothing.
constexpr auto sample_age_max = 3 * worker_placement::sample_period;

double share_of(clock::duration part, clock::duration whole)
{
    return static_cast<double>(part.count()) / static_cast<double>(whole.count());
}

}  // namespace

worker_placement::worker_placement(int worker_count, int cpu_count)
    : threads_(static_cast<std::size_t>(worker_count)),
      cpu_count_(cpu_count),
      merge_delay_(merge_delay_min)
{
    threads_.front().worker_count = threads_.size();
}

worker_move worker_placement::on_sample(int thread, const thread_sample& sample,
                                        clock::time_point now)
{
    always_assert(sample.length > clock::duration{});
    auto& own = threads_[static_cast<std::size_t>(thread)];
    clock::duration in_turns{};
    for (const auto& each : sample.workers) in_turns += each.in_turns;
    const double cpu_load = share_of(sample.cpu_time, sample.length) / full_cpu_share;
    const double turn_load = share_of(in_turns, sample.length) / full_turn_share;
    own.load = std::max(cpu_load, turn_load);
    own.sampled_at = now;
    own.occupied_for = turn_load >= 1 ? own.occupied_for + sample.length : clock::duration{};
    if (cpu_load >= 1 || (own.occupied_for >= stall_max && has_unused_cpu()))
        return split(own, sample, now);
    return merge(own, sample, now);
}

/// Even one CPU is unused while its only thread is blocked.
bool worker_placement::has_unused_cpu() const
{
    const auto is_used = [](const thread_state& each) { return each.worker_count > 0; };
    return std::ranges::count_if(threads_, is_used) < std::max(cpu_count_, 2);
}

/// The busiest worker stays, so the others leave a client that takes a whole thread.
worker_move worker_placement::split(thread_state& own, const thread_sample& sample,
                                    clock::time_point now)
{
    own.mergeable_since.reset();
    auto by_time = sample.workers;
    std::ranges::stable_sort(by_time, std::greater{}, &thread_sample::worker_time::in_turns);
    std::vector<int> leaving;
    clock::duration kept{};
    clock::duration passed{};
    for (const auto& each : by_time) {
        const bool leaves = passed < kept;
        (leaves ? passed : kept) += each.in_turns;
        if (leaves) leaving.push_back(each.worker);
    }
    if (leaving.empty()) return {};

    if (merged_at_ && now < *merged_at_ + regret_time)
        merge_delay_ = std::min<clock::duration>(2 * merge_delay_, merge_delay_max);
    else if (now >= split_at_ + regret_time)
        merge_delay_ = merge_delay_min;
    merged_at_.reset();
    split_at_ = now;
    own.occupied_for = {};
    // This thread has several workers, so another has none.
    const auto unused = std::ranges::find(threads_, 0U, &thread_state::worker_count);
    always_assert(unused != threads_.end());
    return move(std::move(leaving), own, *unused, now);
}

/// Returns a thread that has room for the workers, if possible one that has settled; or null. The
/// thread with fewer workers moves, since each socket costs two system calls.
worker_placement::thread_state* worker_placement::partner_of(const thread_state& own,
                                                             clock::time_point now)
{
    thread_state* found = nullptr;
    for (auto& each : threads_) {
        const bool fits = &each != &own && each.worker_count >= own.worker_count &&
                          now < each.sampled_at + sample_age_max &&
                          each.load + own.load < merged_load_max;
        if (fits && (!found || now < found->settles_at)) found = &each;
    }
    return found;
}

worker_move worker_placement::merge(thread_state& own, const thread_sample& sample,
                                    clock::time_point now)
{
    const bool has_all = !sample.workers.empty() && sample.workers.size() == own.worker_count;
    auto* const partner = has_all ? partner_of(own, now) : nullptr;
    if (!partner) {
        own.mergeable_since.reset();
        return {};
    }
    if (!own.mergeable_since) own.mergeable_since = now;
    if (now < *own.mergeable_since + merge_delay_ || now < partner->settles_at) return {};

    merged_at_ = now;
    std::vector<int> leaving;
    leaving.reserve(sample.workers.size());
    for (const auto& each : sample.workers) leaving.push_back(each.worker);
    return move(std::move(leaving), own, *partner, now);
}

worker_move worker_placement::move(std::vector<int> workers, thread_state& from, thread_state& to,
                                   clock::time_point now)
{
    from.worker_count -= workers.size();
    if (from.worker_count == 0) from = {};
    to.worker_count += workers.size();
    to.settles_at = now + 2 * sample_period;
    to.mergeable_since.reset();
    return {.workers = std::move(workers), .thread = static_cast<int>(&to - threads_.data())};
}

}  // namespace pgtorii::runtime
