#include "routing/catalog/facts_memo.hpp"

#include <utility>

namespace pgtorii::routing {

/// Frees space for `wanted` bytes. Even if the cache is not full, it examines two entries, so that
/// entries for expired queries do not accumulate.
void facts_memo::evict(std::size_t wanted)
{
    for (int count = 0; !by_age_.empty(); ++count) {
        const bool is_full = bytes_ + wanted > bytes_max_;
        if (!is_full && count >= 2) return;
        const auto oldest = entries_.find(by_age_.front());
        by_age_.pop_front();
        auto& stored = oldest->second;
        const bool is_alive = !stored.text.expired() && !stored.space.expired();
        if (is_alive && (!is_full || std::exchange(stored.was_used, false))) {
            by_age_.push_back(oldest->first);
        } else {
            bytes_ -= stored.bytes;
            entries_.erase(oldest);
        }
    }
}

const catalog_facts* facts_memo::put(const catalog_namespace_ptr& space,
                                     const query_facts_ptr& text, std::uint64_t min_revision,
                                     catalog_facts facts)
{
    constexpr std::size_t node_bytes = 80;
    std::size_t bytes = sizeof(entry) + node_bytes;
    for (const auto* const names :
         {&facts.tables, &facts.trees, &facts.written_tables, &facts.missing_relations,
          &facts.temporary_tables, &facts.searched_names}) {
        bytes += names->capacity() * sizeof(std::string);
        // Each name also has a 32-bit hash in table_keys.
        for (const auto& each : *names) bytes += each.size() + sizeof(std::uint32_t);
    }
    evict(bytes);
    const auto [position, is_new] = entries_.try_emplace({space.get(), text.get()});
    if (is_new) by_age_.push_back(position->first);
    bytes_ += bytes - position->second.bytes;
    position->second = {space, text, std::move(facts), min_revision, bytes};
    return &position->second.facts;
}

}  // namespace pgtorii::routing
