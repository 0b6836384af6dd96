#include "routing/catalog/catalog_store.hpp"

#include "routing/sql/mixed_hash.hpp"

#include <algorithm>
#include <bit>
#include <utility>

namespace pgtorii::routing {

namespace {

std::size_t cache_entry_bytes(const entry_key& key, const catalog_entry& entry)
{
    constexpr std::size_t overhead = 240;  // the cache entry, container nodes and malloc headers
    return overhead + key.name.size() + entry.bytes;
}

/// Calls `use` with an index for each object class and each pair of name bits in the mask.
void for_each_mask_index(name_mask names, auto use)
{
    if ((names & environment_objects) != 0) use(0);
    if ((names & dependent_objects) != 0) use(1);
    if ((names & tree_members) != 0) use(2);
    if ((names & droppable_objects) != 0) use(3);
    const auto first_bit = [](name_mask bits) {
        return static_cast<std::size_t>(std::countr_zero(bits));
    };
    for (auto low = names & low_name_field; low != 0; low &= low - 1) {
        for (auto high = names >> name_field_bits & low_name_field; high != 0; high &= high - 1)
            use(4 + first_bit(low) * name_field_bits + first_bit(high));
    }
}

/// Returns how much it costs to read an entry, in partitions. A stored expression costs as much.
std::size_t read_cost(const catalog_entry& entry)
{
    if (const auto* const all = entry.as<any_relation_entry>()) return all->code_count;
    const auto* const relation = entry.as<relation_entry>();
    return relation ? relation->table_count : 0;
}

bool gains_match(const catalog_entry& before, const catalog_entry& after)
{
    const auto* const old_name = before.as<name_entry>();
    const auto* const new_name = after.as<name_entry>();
    if (!old_name || !new_name || old_name == new_name ||
        (old_name->matches.empty() && old_name->builtin_volatility == 0))
        return false;
    return std::ranges::any_of(new_name->matches, [old_name](const name_entry::match& each) {
        const auto in_schema = std::ranges::equal_range(old_name->matches, each.schema, {},
                                                        &name_entry::match::schema);
        return std::ranges::count(in_schema, each.object, &name_entry::match::object) == 0;
    });
}

}  // namespace

std::size_t catalog_store::key_hash::operator()(const entry_key& key) const
{
    return mixed_hash(std::uint64_t{key.object} << 8U | static_cast<unsigned>(key.kind),
                      std::hash<std::string>{}(key.name));
}

catalog_store::group catalog_store::group_of(const entry_key& key)
{
    const bool is_builtin = key.object != 0 && key.object < first_user_oid;
    switch (key.kind) {
    case entry_kind::environment: return environment;
    case entry_kind::search_path: return paths;  // its key includes the environment's version
    case entry_kind::converted_name: return constant;
    case entry_kind::function: return is_builtin ? constant : functions;
    case entry_kind::function_name: return relations;  // these entries include domains
    case entry_kind::operator_name: return system;
    default: return is_builtin ? system : relations;
    }
}

bool catalog_store::is_in_use(const cache_entry& each) const
{
    constexpr std::uint64_t period_count = 6;
    return each.used_in != 0 && each.used_in + period_count >= period_;
}

catalog_store::found catalog_store::use(const entry_key& key, revision min_revision)
{
    const auto position = entries_.find(key);
    if (position == entries_.end()) return {};
    auto& stored = position->second;
    if (stored.used_in != period_) stored.read_count = stored.unchanged_count = 0;
    stored.used_in = period_;
    stored.is_used_since_read = true;
    by_use_.splice(by_use_.begin(), by_use_, stored.position);
    return {stored.entry.get(),
            stored.read_at >= std::min(stale_before(key, *stored.entry), min_revision)};
}

bool catalog_store::postpone_read(const entry_key& key, bool is_for_ddl)
{
    constexpr std::size_t table_count_min = 100;
    constexpr std::size_t read_count_min = 3;
    constexpr std::size_t table_read_count_min = 10'000;
    // Checking a statement's effects afterwards costs as much as reading 50 partitions, and each
    // statement calls this function about five times.
    constexpr std::size_t tables_per_call = 10;
    auto& stored = entries_.at(key);
    const auto cost = read_cost(*stored.entry);
    const std::size_t reads = is_for_ddl ? stored.read_count : stored.unchanged_count;
    if (cost < table_count_min || reads < read_count_min || reads * cost <= table_read_count_min)
        return false;
    return ++stored.postponed_count <= cost / tables_per_call;
}

bool catalog_store::note_absence(const entry_key& key, std::uint64_t where)
{
    constexpr std::size_t count_max = 20'000;
    auto& stored = entries_.at(key);
    if (absences_.size() >= count_max) absences_.clear();
    stored.needs_reread |= absences_.insert(mixed_hash(where, key_hash{}(key))).second;
    return stored.needs_reread;
}

bool catalog_store::take_new_match(const entry_key& key)
{
    return std::exchange(entries_.at(key).has_new_match, false);
}

entry_ptr catalog_store::peek(const entry_key& key) const
{
    const auto position = entries_.find(key);
    return position == entries_.end() ? nullptr : position->second.entry;
}

void catalog_store::invalidate(ddl_scope scope, revision now, bool is_ddl)
{
    const auto last = scope >= ddl_scope::database    ? environment
                      : scope == ddl_scope::functions ? functions
                                                      : relations;
    for (std::size_t each = 0; each <= last; ++each) {
        stale_before_.at(each) = std::max(stale_before_.at(each), now);
        if (is_ddl) ddl_at_.at(each) = now;
    }
}

void catalog_store::invalidate(name_mask names, revision now)
{
    for_each_mask_index(names, [&](std::size_t each) { named_ddl_at_.at(each) = now; });
    last_named_ddl_ = now;
}

revision catalog_store::last_ddl_on(name_mask names) const
{
    if (names == all_names) return last_named_ddl_;
    revision last = 0;
    for_each_mask_index(names,
                        [&](std::size_t each) { last = std::max(last, named_ddl_at_.at(each)); });
    return last;
}

revision catalog_store::stale_before(const entry_key& key, const catalog_entry& entry) const
{
    // An entry that could not be read is tried again after any change.
    if (!entry.exists()) return std::max(stale_before_[relations], last_ddl_on(all_names));
    const auto which = group_of(key);
    return which == constant ? 0 : std::max(stale_before_.at(which), last_ddl_on(entry.names));
}

void catalog_store::invalidate_environment(revision now)
{
    stale_before_[environment] = now;
}

catalog_store::change catalog_store::compare(const entry_key& key, const catalog_entry& entry) const
{
    const auto position = entries_.find(key);
    if (position == entries_.end())
        return key.kind >= entry_kind::type && key.object >= first_user_oid ? change::added
                                                                            : change::none;
    const auto& before = position->second;
    if (before.entry->version == entry.version) return change::none;
    const bool is_expected =
        before.read_at < std::max(ddl_at_.at(group_of(key)), last_ddl_on(before.entry->names));
    if (before.entry->definition != entry.definition && before.used_in != 0) {
        if (!is_expected) return change::unexpected;
        if (key.kind >= entry_kind::relation_writes && entry.definition != 0) return change::code;
    }
    return is_expected ? change::none : change::version;
}

catalog_store::change catalog_store::put(const entry_key& key, entry_ptr entry, revision read_at)
{
    const auto difference = compare(key, *entry);
    const auto [position, is_new] = entries_.try_emplace(key);
    auto& stored = position->second;
    if (is_new) {
        stored.position = by_use_.insert(by_use_.end(), &*position);
    } else {
        bytes_ -= cache_entry_bytes(key, *stored.entry);
        stored.has_new_match |= gains_match(*stored.entry, *entry);
        stored.unchanged_count =
            stored.entry->version == entry->version ? stored.unchanged_count + 1 : 0;
    }
    bytes_ += cache_entry_bytes(key, *entry);
    stored.entry = std::move(entry);
    stored.read_at = read_at;
    ++stored.read_count;
    stored.postponed_count = 0;
    stored.needs_reread = stored.is_used_since_read = false;
    return difference;
}

void catalog_store::add_stale(std::size_t count, std::vector<entry_key>& keys) const
{
    // Refresh only small entries: a client waits for this lookup, and should not wait for the
    // partitions of an unrelated table.
    constexpr std::size_t small_bytes = 8UL * 1024;
    const auto is_small = [this](const entry_key& key, const cache_entry& stored) {
        const auto entry = key.kind == entry_kind::relation_writes
                               ? peek({entry_kind::relation, key.object})
                               : stored.entry;
        return entry && entry->exists() && entry->bytes <= small_bytes;
    };
    for (const auto* const each : by_use_) {
        const auto& [key, stored] = *each;
        if (count == 0 || !is_in_use(stored)) break;
        if (!stored.is_used_since_read || stored.read_at >= stale_before(key, *stored.entry) ||
            group_of(key) == paths || key.kind == entry_kind::any_relation ||
            !is_small(key, stored))
            continue;
        keys.push_back(key);
        --count;
    }
}

std::vector<entry_key> catalog_store::begin_check(revision since)
{
    ++period_;
    last_check_ = std::max(last_check_, since);
    std::vector<entry_key> keys;
    for (const auto* const each : by_use_) {
        const auto& [key, stored] = *each;
        if (!is_in_use(stored)) break;
        const auto which = group_of(key);
        if (which < paths && stored.entry->exists() &&
            stored.read_at < std::max(since, stale_before(key, *stored.entry)))
            keys.push_back(key);
    }
    std::ranges::reverse(keys);
    return keys;
}

bool catalog_store::trim(std::size_t bytes_max)
{
    if (bytes_ <= bytes_max) return false;
    bool was_in_use = false;
    while (bytes_ > bytes_max / 4 * 3) {
        const auto position = entries_.find(by_use_.back()->first);
        was_in_use |= is_in_use(position->second);
        bytes_ -= cache_entry_bytes(position->first, *position->second.entry);
        by_use_.pop_back();
        entries_.erase(position);
    }
    return was_in_use;
}

}  // namespace pgtorii::routing
