#pragma once

#include "routing/catalog/catalog_entry.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <list>
#include <unordered_map>
#include <unordered_set>
#include <vector>

namespace pgtorii::routing {

/// Counts the events that may outdate entries of one database. An entry has the revision at which
/// its query was sent.
using revision = std::uint64_t;

/// The catalog cache of one database. Not thread-safe.
///
/// A stale entry stays, so that it can be read again together with others, and be compared.
class catalog_store {
public:
    struct found {
        const catalog_entry* entry = nullptr;  ///< Valid until the next put() or trim().
        bool is_fresh = false;
    };
    /// Looks up an entry for a request that began at `min_revision`, and counts that as a use.
    /// Whatever was read since then is fresh for the request, so constant DDL cannot starve it.
    found use(const entry_key& key, revision min_revision);
    /// Returns true if a statement should run with unknown effects instead of having a stale
    /// entry read again. That applies to a large partition tree, or to the code of very many
    /// relations, that keeps turning out unchanged, or that a series of DDL keeps changing. It ends
    /// when checking the effects of such statements afterwards has cost as much as the lookup
    /// would.
    bool postpone_read(const entry_key& key, bool is_for_ddl);
    /// Returns the revision of the last periodic check. It suffices for entries that DDL cannot
    /// change in a way that alters a statement's effects.
    revision last_check() const { return last_check_; }
    /// Notes that a name has no object in the schemas with the hash `where`. Returns true if the
    /// entry must be read again: it was read for other schemas, and these may be newer.
    bool note_absence(const entry_key& key, std::uint64_t where);
    /// Returns true, once, if a name that already matched an object now matches another as well.
    bool take_new_match(const entry_key& key);
    /// Returns an entry whether it is fresh or not, or null.
    entry_ptr peek(const entry_key& key) const;

    /// Marks the entries that a change of this scope may affect as stale. With `is_ddl`, the change
    /// is known, so a difference that is found later is expected.
    void invalidate(ddl_scope scope, revision now, bool is_ddl = false);
    /// Makes the entries of these names stale, after DDL.
    void invalidate(name_mask names, revision now);
    /// Returns the revision of the last DDL on one of these names.
    revision last_ddl_on(name_mask names) const;
    /// Returns the revision of the last DDL that has made entries stale whatever their names.
    revision last_wide_ddl() const
    {
        return std::max(ddl_at_[relations], last_ddl_on(droppable_objects));
    }
    /// Makes only the entry with roles, schemas, casts and event triggers stale.
    void invalidate_environment(revision now);
    /// Makes the search paths stale, whose defaults may come from a file or an older connection.
    void invalidate_paths(revision now) { stale_before_[paths] = now; }

    /// How a new entry differs from the stored one, from the least to the most serious.
    enum class change : std::uint8_t {
        none,
        added,    ///< A function or type is new to the store, and a standby may have an older one.
        version,  ///< Cached results that depend on the entry get another cache key.
        /// Code has changed after known DDL. Unknown DDL may have preceded that, and have hidden
        /// writes.
        code,
        unexpected,  ///< Statements may have been classified by an outdated definition.
    };
    change put(const entry_key& key, entry_ptr entry, revision read_at);

    /// Appends up to `count` small stale entries that were used since they were read, the most
    /// recent first.
    void add_stale(std::size_t count, std::vector<entry_key>& keys) const;
    /// Starts the next period between catalog checks. Returns the entries used in the last periods
    /// that are stale or were read before `since`, the most recently used last.
    std::vector<entry_key> begin_check(revision since);

    /// Evicts the least recently used entries if they exceed `bytes_max`. Returns true if one of
    /// them was in use, so that a change of it can no longer be detected.
    bool trim(std::size_t bytes_max);
    std::size_t bytes() const { return bytes_; }

private:
    struct cache_entry {
        entry_ptr entry;
        revision read_at = 0;
        std::uint64_t used_in = 0;  // the period of the last use; zero if only prefetched
        std::list<const std::pair<const entry_key, cache_entry>*>::iterator position;
        bool needs_reread = false;  // the name was not found in a new search path
        bool is_used_since_read = false;
        bool has_new_match = false;         // another object with this name has appeared
        std::uint32_t read_count = 0;       // reads in the check period of its last use
        std::uint32_t unchanged_count = 0;  // consecutive recent reads that found no change
        std::uint32_t postponed_count = 0;  // since the last read
    };
    struct key_hash {
        std::size_t operator()(const entry_key& key) const;
    };
    /// Groups of entries that become stale together. DDL that affects a group also affects those
    /// before it.
    enum group : std::uint8_t {
        relations,
        functions,
        system,
        environment,
        paths,
        constant,
        group_count
    };

    static group group_of(const entry_key& key);
    change compare(const entry_key& key, const catalog_entry& entry) const;
    revision stale_before(const entry_key& key, const catalog_entry& entry) const;
    bool is_in_use(const cache_entry& each) const;

    std::unordered_map<entry_key, cache_entry, key_hash> entries_;
    std::list<const std::pair<const entry_key, cache_entry>*> by_use_;  // the most recent first
    std::array<revision, group_count> stale_before_{};
    std::array<revision, group_count> ddl_at_{};  // the last known DDL on each whole group
    // The last DDL on each pair of name bits, and on each of the four object classes of a
    // name_mask.
    std::array<revision, name_field_bits * name_field_bits + 4> named_ddl_at_{};
    revision last_named_ddl_ = 0;
    revision last_check_ = 0;
    std::unordered_set<std::uint64_t> absences_;  // hashes of a name and schemas
    std::uint64_t period_ = 1;                    // counts the catalog checks
    std::size_t bytes_ = 0;
};

}  // namespace pgtorii::routing
