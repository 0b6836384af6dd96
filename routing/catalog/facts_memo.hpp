#pragma once

#include "routing/catalog/catalog_facts.hpp"
#include "routing/catalog/catalog_namespace.hpp"
#include "routing/sql/mixed_hash.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <unordered_map>

namespace pgtorii::routing {

/// One worker's cache of the catalog facts of whole queries, so that a repeated statement takes no
/// lock. Bounded in bytes; it keeps neither queries nor namespaces alive.
class facts_memo {
public:
    explicit facts_memo(std::size_t bytes_max) : bytes_max_(bytes_max) {}

    /// Returns facts that were resolved for `min_revision` or a later revision, or null. The
    /// pointer is valid until the next put().
    const catalog_facts* find(const catalog_namespace* space, const query_facts* text,
                              std::uint64_t min_revision)
    {
        const auto found = entries_.find({space, text});
        if (found == entries_.end() || found->second.min_revision < min_revision) return nullptr;
        found->second.was_used = true;
        return &found->second.facts;
    }
    const catalog_facts* put(const catalog_namespace_ptr& space, const query_facts_ptr& text,
                             std::uint64_t min_revision, catalog_facts facts);
    std::size_t bytes() const { return bytes_; }

private:
    using key = std::pair<const catalog_namespace*, const query_facts*>;
    struct key_hash {
        std::size_t operator()(const key& which) const
        {
            return mixed_hash(std::hash<const void*>{}(which.first),
                              std::hash<const void*>{}(which.second));
        }
    };
    struct entry {
        // The map's key is the addresses of these two. They come from make_shared, so the weak
        // pointers keep those addresses from being reused.
        std::weak_ptr<const catalog_namespace> space;
        std::weak_ptr<const query_facts> text;
        catalog_facts facts;
        std::uint64_t min_revision = 0;
        std::size_t bytes = 0;
        bool was_used = false;  // gives it a second chance at eviction
    };

    void evict(std::size_t wanted);

    std::size_t bytes_max_;
    std::size_t bytes_ = 0;
    std::unordered_map<key, entry, key_hash> entries_;
    std::deque<key> by_age_;
};

}  // namespace pgtorii::routing
