#pragma once

#include "core/cache/result_store.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// What a server answers to a read, on its way into the cache. Pure.
///
/// Invariant: only an answer that came whole, with nothing in it but a result, becomes one.
class recording {
public:
    /// `node` is the one that is to answer.
    recording(std::string key, int node, cached_result begun, std::size_t bytes_max)
        : key_(std::move(key)),
          node_(node),
          result_(std::move(begun)),
          bytes_max_(bytes_max)
    {
    }

    std::vector<std::string> versions{};  ///< As memcached knows the tables; empty: it isn't used.
    /// The causal ticket that the node must replay before the read is sent; nullopt if it has.
    std::optional<std::uint64_t> awaited_ticket{};

    /// More of the answer.
    void add(std::span<const std::byte> bytes);
    int node() const { return node_; }
    bool is_too_large() const { return is_too_large_; }
    const std::string& key() const { return key_; }
    /// The result, once; nothing: it can't be kept.
    std::optional<cached_result> finish();

private:
    std::string key_;
    int node_;
    cached_result result_;
    std::string answer_;
    std::size_t bytes_max_;
    bool is_too_large_ = false;
};

}  // namespace pgtorii::core
