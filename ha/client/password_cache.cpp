#include "ha/client/password_cache.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::chrono::milliseconds password_backoff_min{100};
constexpr std::chrono::seconds password_retry_backoff_max{1};
constexpr std::chrono::seconds password_fault_backoff_max{5};
/// How long logins wait for a run of a command that keeps failing, and so may hang again.
constexpr std::chrono::seconds password_fault_wait{2};
/// How long after the last login a fault is reported, and a failed command repeated.
constexpr std::chrono::minutes password_fault_retention{5};
/// How long an expired and unused password is kept, in case the command fails.
constexpr std::chrono::hours password_idle_retention{24};

clock::duration password_backoff(int run_count, clock::duration limit)
{
    return std::min<clock::duration>(password_backoff_min * (1 << std::clamp(run_count - 1, 0, 10)),
                                     limit);
}

}  // namespace

password_ptr password_cache::entry::best(clock::time_point now) const
{
    const bool is_refresh_late = !failure.empty() || (is_running && run_began_at < expires_at);
    if (now >= expires_at && !is_refresh_late) return nullptr;
    return is_latest_rejected && accepted ? accepted : latest;
}

clock::time_point password_cache::entry::next_run_at(clock::time_point now) const
{
    if (is_running) return clock::time_point::max();
    if (!waiting.empty() || (!failure.empty() && now < used_at + password_fault_retention))
        return backoff_end;
    if (used_at <= run_began_at) return clock::time_point::max();
    return retry ? backoff_end : std::max(refresh_at, backoff_end);
}

clock::time_point password_cache::entry::evict_at() const
{
    if (is_running || !waiting.empty()) return clock::time_point::max();
    return std::max(used_at, expires_at) + password_idle_retention;
}

void password_cache::entry::store(password_output output, clock::time_point now)
{
    const bool was_failing = !std::exchange(failure, std::move(output.failure)).empty();
    failure_count = output.password ? 0 : failure_count + 1;
    if (!output.password) return;
    // Equal passwords share one object, so that pointers can be compared.
    if (!latest || latest->view() != output.password->view()) {
        const bool is_reverted = accepted && accepted->view() == output.password->view();
        latest = is_reverted ? accepted : output.password;
        is_latest_rejected = false;
        // Rejections so far concerned the stale password from before the command recovered, so do
        // not report them as a fault.
        if (was_failing && retry) retry->has_late_rejection = false;
    }
    expires_at = now + output.lifetime;
    refresh_at = now + clock::duration{output.lifetime} / 2;
}

password_ptr password_cache::first(const password_key& key, clock::time_point now)
{
    const auto found = entries_.find(key);
    if (found == entries_.end()) return nullptr;
    auto& cached = found->second;
    cached.used_at = now;
    due_at_ = std::min(due_at_, cached.next_run_at(now));
    return cached.best(now);
}

/// Returns null if the cache is full and every entry is in use.
password_cache::entry* password_cache::find_or_add(const password_key& key)
{
    if (entries_.size() >= entry_count_max && !entries_.contains(key)) {
        const auto oldest = std::ranges::min_element(
            entries_, {}, [](const auto& each) { return each.second.evict_at(); });
        if (oldest->second.evict_at() == clock::time_point::max()) return nullptr;
        entries_.erase(oldest);
    }
    return &entries_[key];
}

void password_cache::request(const password_key& key, password_request pending,
                             clock::time_point now)
{
    due_at_ = {};
    auto* const found = find_or_add(key);
    if (!found) return answer(pending, {.failure = "too many runs are pending"});
    auto& cached = *found;
    cached.used_at = now;
    if (pending.rejected && pending.rejected == cached.latest) cached.is_latest_rejected = true;
    if (pending.rejected == cached.accepted) cached.accepted.reset();
    if (const auto other = cached.best(now);
        other && other != pending.rejected && now < pending.deadline)
        return answer(pending, {.password = other});
    if (!cached.retry) cached.retry = retry_period{.end = now + retry_window};
    if (pending.rejected) {
        cached.retry->has_rejection = true;
        cached.retry->has_late_rejection = now + password_retry_backoff_max >= cached.retry->end;
    }
    if (cached.is_running && cached.failure_count > 0 && now >= cached.retry->end)
        pending.deadline = std::min(pending.deadline, cached.run_began_at + password_fault_wait);
    if (cached.backoff_end <= std::max(now, cached.retry->end))
        return cached.waiting.push_back(std::move(pending));
    // The command will not run soon, and an expired password is better than none.
    answer(pending, {pending.rejected ? nullptr : cached.latest, cached.failure});
}

void password_cache::on_accepted(const password_key& key, const password_ptr& password)
{
    const auto found = entries_.find(key);
    if (found == entries_.end()) return;
    auto& cached = found->second;
    cached.accepted = password;
    if (password == cached.latest) cached.is_latest_rejected = false;
    if (!std::exchange(cached.retry, std::nullopt)) return;
    if (cached.failure.empty()) cached.backoff_end = cached.run_began_at + password_backoff_min;
    due_at_ = {};
    answer_all(cached, {.password = password});
}

void password_cache::on_run_end(const password_key& key, password_output output,
                                clock::time_point now)
{
    auto& cached = entries_.at(key);
    cached.is_running = false;
    --run_count_;
    due_at_ = {};
    if (std::exchange(cached.is_run_outdated, false)) return;
    cached.store(std::move(output), now);
    auto pause = password_backoff(cached.failure_count, password_fault_backoff_max);
    if (cached.retry) {
        const auto next = password_backoff(++cached.retry->run_count, password_retry_backoff_max);
        const bool is_over = now + next > cached.retry->end && cached.retry->has_rejection;
        pause = is_over ? password_fault_backoff_max : std::max(pause, next);
    }
    cached.backoff_end = now + pause;
    if (cached.retry) answer_after_run(cached, now);
}

void password_cache::answer_after_run(entry& cached, clock::time_point now)
{
    const password_answer result{cached.best(now), cached.failure};
    if (result.password && !cached.retry->has_rejection) cached.retry.reset();
    if (!cached.retry || cached.backoff_end > cached.retry->end) return answer_all(cached, result);
    if (!result.password || cached.waiting.empty()) return;
    answer(cached.waiting.front(), result);
    cached.waiting.pop_front();
}

void password_cache::on_reload(const std::function<bool(const std::string& user)>& is_kept)
{
    due_at_ = {};
    for (auto& [key, cached] : entries_) {
        if (!is_kept(key.user)) {
            answer_all(cached, {.failure = "it is no longer set for this user"});
            const bool is_running = cached.is_running;
            cached = {};
            cached.is_running = is_running;
        }
        cached.is_run_outdated = cached.is_running;
        cached.refresh_at = cached.backoff_end = {};
        cached.failure_count = 0;
    }
}

password_cache::actions password_cache::advance(clock::time_point now)
{
    std::erase_if(entries_, [now](const auto& each) { return each.second.evict_at() <= now; });
    due_at_ = clock::time_point::max();
    std::multimap<clock::time_point, const password_key*> due;  // the longest overdue first
    for (auto& [key, cached] : entries_) {
        const bool is_slow = cached.failure.empty() && (cached.is_running || !cached.latest);
        for (auto each = cached.waiting.begin(); each != cached.waiting.end();) {
            if (now < each->deadline) {
                due_at_ = std::min(due_at_, each->deadline);
                ++each;
                continue;
            }
            answer(*each, {.failure = is_slow ? "it has not finished in time" : cached.failure});
            each = cached.waiting.erase(each);
        }
        if (const auto run_at = cached.next_run_at(now); run_at <= now)
            due.emplace(run_at, &key);
        else
            due_at_ = std::min({due_at_, run_at, cached.evict_at()});
    }
    actions next{.runs = {}, .deliveries = std::exchange(deliveries_, {})};
    for (const auto& [since, key] : due) {
        if (run_count_ == run_count_max) break;
        ++run_count_;
        auto& cached = entries_.at(*key);
        cached.is_running = true;
        cached.run_began_at = now;
        next.runs.push_back(*key);
    }
    return next;
}

std::vector<password_fault> password_cache::faults(clock::time_point now) const
{
    std::vector<password_fault> found;
    for (const auto& [key, cached] : entries_) {
        const bool is_rejected = cached.retry && cached.retry->has_rejection;
        // Report a rejection only if it lasted to the end of the retries, which may have stopped
        // for another reason, such as a server crash.
        const bool stays_rejected =
            is_rejected && cached.retry->has_late_rejection && now >= cached.retry->end;
        if (now < cached.used_at + password_fault_retention &&
            (!cached.failure.empty() || stays_rejected))
            found.push_back({key, cached.failure, cached.latest && !is_rejected});
    }
    return found;
}

void password_cache::answer(password_request& pending, password_answer reply)
{
    due_at_ = {};
    deliveries_.emplace_back(std::bind_front(std::move(pending.deliver), std::move(reply)));
}

void password_cache::answer_all(entry& cached, const password_answer& reply)
{
    for (auto& each : std::exchange(cached.waiting, {})) answer(each, reply);
}

}  // namespace pgtorii::ha
