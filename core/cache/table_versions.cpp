#include "core/cache/table_versions.hpp"

#include <algorithm>

namespace pgtorii::core {

table_versions::pointer table_versions::of(std::string_view database, std::string_view table)
{
    const auto key = name_of(database, table);
    auto& shard = shards_[std::hash<std::string>{}(key) % shard_count];
    const std::lock_guard guard{shard.mutex};
    auto& found = shard.known[key];
    if (found) return found;
    found = std::make_shared<table_version>(ticket_now_());
    auto made = found;
    if (shard.known.size() > shard.sweep_at) {
        std::erase_if(shard.known, [](const auto& each) { return each.second.use_count() == 1; });
        shard.sweep_at = std::max(count_max / shard_count, 2 * shard.known.size());
    }
    return made;
}

std::size_t table_versions::count() const
{
    std::size_t count = 0;
    for (const auto& shard : shards_) {
        const std::lock_guard guard{shard.mutex};
        count += shard.known.size();
    }
    return count;
}

}  // namespace pgtorii::core
