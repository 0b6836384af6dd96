#include "core/catalog/database_catalog.hpp"

#include "routing/catalog/catalog_stamp.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace pgtorii::core {

bool database_catalog::claim_check(clock::time_point now)
{
    const std::lock_guard guard{mutex_};
    if (!is_due(now) || !is_confirmed(now)) return false;
    due_at_ = std::min(now + std::chrono::seconds{1}, confirmed_until_.load());
    return true;
}

database_catalog::check database_catalog::begin_check(clock::time_point now) const
{
    const std::lock_guard guard{mutex_};
    return {.epoch = epoch_, .began = now};
}

database_catalog::finding database_catalog::end_check(const check& asked, std::string stamp,
                                                      clock::duration interval)
{
    const std::lock_guard guard{mutex_};
    const bool is_recent = asked.epoch == epoch_;
    if (!is_recent && !stamp_) return finding::outdated;
    auto found = finding::first;
    if (stamp_) found = stamp == *stamp_ && !stamp.empty() ? finding::same : finding::changed;
    if (found == finding::changed) ++generation;
    if (stamp_ && !routing::has_same_objects(stamp, *stamp_)) changed_at_ = clock::now();
    stamp_hash = std::hash<std::string>{}(stamp);
    folds_settings = routing::tells_of_folded_settings(stamp);
    stamp_ = std::move(stamp);
    if (!is_recent) return found;
    confirmed_until_ = std::max(confirmed_until_.load(), asked.began + 2 * interval);
    due_at_ = confirmed_until_.load() - interval;
    return found;
}

bool database_catalog::is_unchanged_since(clock::time_point since, std::string_view stamp) const
{
    const std::lock_guard guard{mutex_};
    return changed_at_ < since && (!stamp_ || routing::has_same_objects(stamp, *stamp_));
}

bool database_catalog::has_counters(std::string_view counters) const
{
    const std::lock_guard guard{mutex_};
    return !counters.empty() && counters == counters_;
}

void database_catalog::keep_counters(std::string counters)
{
    const std::lock_guard guard{mutex_};
    if (!counters.empty()) counters_ = std::move(counters);
}

void database_catalog::expire()
{
    ++epoch_;
    confirmed_until_ = clock::time_point::min();
    due_at_ = clock::time_point::min();
}

void database_catalog::doubt()
{
    const std::lock_guard guard{mutex_};
    expire();
}

void database_catalog::changed()
{
    const std::lock_guard guard{mutex_};
    expire();
    stamp_.reset();
    ++generation;
    changed_at_ = clock::now();
}

void database_catalog::note_shared_version(std::string_view version)
{
    const std::lock_guard guard{mutex_};
    if (version == shared_version_) return;
    shared_version_ = version;
    expire();
}

void database_catalog::rely_on()
{
    // Until now nobody has reported anything.
    if (!is_relied_on_.exchange(true)) doubt();
}

}  // namespace pgtorii::core
