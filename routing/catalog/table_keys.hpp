#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::routing {

/// Holds hashes of table names. A copy allocates nothing, unlike a copy of the names.
class table_keys {
public:
    table_keys() = default;
    explicit table_keys(std::span<const std::string> names)
    {
        if (names.empty()) return;
        list keys;
        keys.reserve(names.size());
        for (const auto& each : names)
            keys.push_back(static_cast<std::uint32_t>(std::hash<std::string>{}(each)));
        keys_ = std::make_shared<const list>(std::move(keys));
    }

    void add(const table_keys& more)
    {
        if (!keys_) keys_ = more.keys_;
        if (!more.keys_ || more.keys_ == keys_) return;
        auto both = *keys_;
        both.insert(both.end(), more.keys_->begin(), more.keys_->end());
        std::ranges::sort(both);
        both.erase(std::ranges::unique(both).begin(), both.end());
        keys_ = std::make_shared<const list>(std::move(both));
    }
    std::span<const std::uint32_t> all() const
    {
        return keys_ ? std::span{*keys_} : std::span<const std::uint32_t>{};
    }

private:
    using list = std::vector<std::uint32_t>;
    std::shared_ptr<const list> keys_;
};

}  // namespace pgtorii::routing
