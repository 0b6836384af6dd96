#include "core/catalog/database_catalog.hpp"

#include <utility>

namespace pgtorii::core {

using routing::ddl_scope;

routing::resolution database_catalog::resolve(const routing::catalog_namespace& space,
                                              const routing::query_facts& text,
                                              routing::revision min_revision)
{
    // A lookup may have failed because only the role is allowed to run the statements.
    const bool may_omit_role = space.without_role && space.failure_count == 0;
    std::unique_lock guard{mutex_};
    auto found = may_omit_role ? routing::resolve_for_role(store_, min_revision, space.key,
                                                           space.without_role->key, text)
                               : routing::resolve_text(store_, min_revision, space.key, text);
    if (found.may_shadow_object) name_hidden_at_ = clock::now();
    guard.unlock();
    if (!found.custom_settings.empty() || found.facts.computes_setting_name)
        settings.add_analyzed(found.custom_settings, found.facts.computes_setting_name);
    return found;
}

bool database_catalog::has_changed_since(routing::revision since, routing::name_mask names) const
{
    if (!has_changed_since(since)) return false;
    const std::lock_guard guard{mutex_};
    return last_change_of(names) > since;
}

routing::revision database_catalog::last_change_of(routing::name_mask names) const
{
    return std::max(all_changed_at_, store_.last_ddl_on(names));
}

bool database_catalog::take_outdated(judged_names& judged) const
{
    const std::lock_guard guard{mutex_};
    const auto last = std::max(last_change_of(judged.names_), store_.last_wide_ddl());
    if (last <= std::exchange(judged.valid_at_, revision_)) return false;
    return std::exchange(judged.names_, 0) != 0;
}

routing::revision database_catalog::invalidate(ddl_scope scope, bool is_ddl)
{
    const auto now = ++revision_;
    store_.invalidate(scope, now, is_ddl);
    stale_miss_count_ = new_table_count_ = 0;
    return now;
}

void database_catalog::changed(ddl_scope scope, routing::name_mask names)
{
    const std::lock_guard guard{mutex_};
    if (names == routing::all_names) {
        all_changed_at_ = invalidate(scope, true);
    } else {
        store_.invalidate(names, ++revision_);
        if (scope > ddl_scope::functions) store_.invalidate_environment(revision_);
    }
    stale_miss_count_ = new_table_count_ = 0;
    altered_at_ = changed_at_ = revision_.load();
    ++generation;
    change_time_ = clock::now();
}

void database_catalog::suspect(ddl_scope scope)
{
    if (scope >= ddl_scope::functions) settings.expire(std::chrono::seconds{1});
    const std::lock_guard guard{mutex_};
    altered_at_ = changed_at_ = all_changed_at_ = invalidate(scope);
}

ddl_scope database_catalog::changes_in(const routing::effect_check& observed) const
{
    const std::lock_guard guard{mutex_};
    return observed.changes_since(counters_);
}

void database_catalog::keep_counters(const routing::effect_check::counters& counters)
{
    const std::lock_guard guard{mutex_};
    if (!counters.front().empty()) counters_ = counters;
}

void database_catalog::reread(ddl_scope scope)
{
    const std::lock_guard guard{mutex_};
    if (scope != ddl_scope::none) invalidate(scope);
}

void database_catalog::reread_roles()
{
    const std::lock_guard guard{mutex_};
    store_.invalidate_environment(++revision_);
}

void database_catalog::doubt()
{
    const std::lock_guard guard{mutex_};
    required_revision_ = invalidate(ddl_scope::database);
}

void database_catalog::note_shared_version(std::string_view version)
{
    const std::lock_guard guard{mutex_};
    if (version == shared_version_) return;
    shared_version_ = version;
    required_revision_ = invalidate(ddl_scope::database);
}

bool database_catalog::note_reload_count(std::uint64_t count)
{
    const std::lock_guard guard{mutex_};
    if (std::exchange(reload_count_, count) == count) return false;
    store_.invalidate_paths(++revision_);
    return true;
}

void database_catalog::rely_on()
{
    // On the first call, mark all entries as stale: until now, sessions have not reported their
    // catalog changes.
    if (!is_relied_on_.exchange(true)) doubt();
}

bool database_catalog::claim_check(clock::time_point now)
{
    const std::lock_guard guard{mutex_};
    if (!is_due(now) || !is_confirmed(now)) return false;
    due_at_ = std::min(now + std::chrono::seconds{1}, confirmed_until_.load());
    return true;
}

void database_catalog::confirm(const check& by)
{
    snapshot_ = standby_read_time_ < by.began ? by.snapshot : std::string{};
    confirmed_until_ = by.began + 2 * by.interval;
    due_at_ = by.began + by.interval;
}

void database_catalog::begin_check(check& new_check)
{
    const std::lock_guard guard{mutex_};
    // A new revision makes the workers resolve their queries again, which shows the entries that
    // are in use.
    const auto now = ++revision_;
    if (new_check.snapshot.empty() || new_check.snapshot != snapshot_) new_check.since = now;
    if (new_check.began - paths_read_from_ >= new_check.path_lifetime) {
        store_.invalidate_paths(now);
        paths_read_from_ = new_check.began;
    }
    new_check.keys = store_.begin_check(new_check.since);
    new_table_count_ = 0;
    if (is_confirmed(clock::now())) return;
    if (new_check.since != 0) required_revision_ = invalidate(ddl_scope::database);
    confirm(new_check);
}

void database_catalog::end_check(const check& done)
{
    const std::lock_guard guard{mutex_};
    store_.invalidate(ddl_scope::database, done.since);
    ++revision_;
    checked_from_ = done.began;
    confirm(done);
}

clock::time_point database_catalog::last_check() const
{
    const std::lock_guard guard{mutex_};
    return checked_from_;
}

bool database_catalog::is_unchanged_since(clock::time_point since) const
{
    const std::lock_guard guard{mutex_};
    return change_time_ < since;
}

routing::entry_ptr database_catalog::peek(const routing::entry_key& key) const
{
    const std::lock_guard guard{mutex_};
    return store_.peek(key);
}

void database_catalog::add_stale(std::vector<routing::entry_key>& keys)
{
    const std::lock_guard guard{mutex_};
    if (std::ranges::none_of(keys,
                             [this](const auto& each) { return store_.peek(each) != nullptr; }))
        return;
    // Prefetch stale entries only after several misses. A schema migration misses a few entries
    // after each statement, and never needs the rest.
    constexpr std::size_t miss_count_min = 8;
    constexpr std::size_t batch_size = 256;
    if (++stale_miss_count_ > miss_count_min) store_.add_stale(batch_size, keys);
}

bool database_catalog::note_new_table(std::size_t bytes_max)
{
    // A batch costs the server about as much as these lookups have. Its unused entries last only
    // until the next check, so lookups before the last one do not count.
    constexpr std::size_t lookup_count_min = 4;
    const std::lock_guard guard{mutex_};
    if (++new_table_count_ < lookup_count_min) return false;
    new_table_count_ = 0;
    return store_.bytes() < bytes_max / 2;
}

routing::catalog_store::change database_catalog::put(entry_list entries, routing::revision read_at,
                                                     bool is_from_primary,
                                                     const std::function<void()>& before_use)
{
    using change = routing::catalog_store::change;
    const std::lock_guard guard{mutex_};
    auto worst = change::none;
    for (auto& [key, entry] : entries)
        worst = std::max(worst, store_.put(key, std::move(entry), read_at));
    if (!is_from_primary) {
        snapshot_.clear();
        standby_read_time_ = clock::now();
    }
    if (worst != change::none) before_use();
    if (worst >= change::version) altered_at_ = ++revision_;
    if (worst == change::unexpected) {
        changed_at_ = all_changed_at_ = revision_.load();
        ++generation;
        change_time_ = clock::now();
        settings.expire(std::chrono::seconds{1});
    }
    return worst;
}

bool database_catalog::trim(std::size_t bytes_max)
{
    const std::lock_guard guard{mutex_};
    // Without the evicted entries, a new object that shadows one in a cached plan would go
    // unnoticed. So assume that there is one.
    if (store_.bytes() > bytes_max) name_hidden_at_ = clock::now();
    if (!store_.trim(bytes_max)) return false;
    all_changed_at_ = ++revision_;
    ++generation;
    change_time_ = clock::now();
    return true;
}

}  // namespace pgtorii::core
