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

/// Collects a server's response to a read, for the query cache. No I/O.
///
/// Invariant: a response is cached only if it is complete and contains nothing but a result.
class recording {
public:
    /// `node` is the server that will run the read.
    recording(std::string key, int node, cached_result initial, std::size_t bytes_max)
        : key_(std::move(key)),
          node_(node),
          result_(std::move(initial)),
          bytes_max_(bytes_max)
    {
    }

    /// The table versions in memcached; empty without memcached.
    std::vector<std::string> versions{};
    /// The logical timestamp that the standby must replay before the read is sent; nullopt if it
    /// has already done so.
    std::optional<std::uint64_t> awaited_ticket{};
    /// The standby whose position has approved the recording, or zero.
    std::uint64_t reporter = 0;

    /// Appends bytes of the response.
    void add(std::span<const std::byte> bytes);
    int node() const { return node_; }
    bool is_too_large() const { return is_too_large_; }
    const std::string& key() const { return key_; }
    /// Moves the result out. Returns nullopt if the response cannot be cached.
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
