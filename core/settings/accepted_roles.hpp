#pragma once

#include "routing/sql/mixed_hash.hpp"

#include <cstdint>
#include <functional>
#include <string_view>
#include <unordered_set>

namespace pgtorii::core {

/// Remembers the statements by which users have set a role on a standby. That standby has replayed
/// the role and its grant, so lag does not make it refuse the statement. Each worker has its own
/// instance.
class accepted_roles {
public:
    struct use {
        int node;
        std::string_view user;
        std::uint64_t catalog_generation;
        std::string_view sql;
    };
    void add(const use& accepted)
    {
        constexpr std::size_t count_max = 10'000;
        if (hashes_.size() == count_max) hashes_.clear();
        hashes_.insert(hash_of(accepted));
    }
    bool contains(const use& wanted) const { return hashes_.contains(hash_of(wanted)); }

private:
    static std::uint64_t hash_of(const use& given)
    {
        using routing::mixed_hash;
        constexpr std::hash<std::string_view> hash;
        const auto texts = mixed_hash(hash(given.user), hash(given.sql));
        return mixed_hash(mixed_hash(texts, given.catalog_generation),
                          static_cast<std::uint64_t>(given.node));
    }

    std::unordered_set<std::uint64_t> hashes_;
};

}  // namespace pgtorii::core
