#pragma once

#include "core/base/always_assert.hpp"

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

namespace pgtorii::core {

/// Output that the socket has not accepted yet. Its size is bounded because callers read no more
/// input while it is not empty.
class pending_output {
public:
    bool is_empty() const { return begin_ == bytes_.size(); }
    std::size_t size() const { return bytes_.size() - begin_; }
    std::span<const std::byte> bytes() const { return std::span{bytes_}.subspan(begin_); }
    void append(std::span<const std::byte> more)
    {
        if (bytes_.empty()) bytes_.reserve(first_bytes);
        bytes_.insert(bytes_.end(), more.begin(), more.end());
    }
    void consume(std::size_t count);
    void clear();

private:
    static constexpr std::size_t first_bytes = 512;  // holds the messages of a usual request
    static constexpr std::size_t keep_bytes_max = 16 * 1024;
    std::vector<std::byte> bytes_;
    std::size_t begin_ = 0;
};

/// A pending_output that is allocated only while it is not empty, because clients are numerous.
class lazy_output {
public:
    bool is_empty() const { return !pending_; }
    std::span<const std::byte> bytes() const
    {
        return pending_ ? pending_->bytes() : std::span<const std::byte>{};
    }
    void append(std::span<const std::byte> more)
    {
        if (more.empty()) return;
        if (!pending_) pending_ = std::make_unique<pending_output>();
        pending_->append(more);
    }
    void consume(std::size_t count)
    {
        if (count == 0) return;
        always_assert(pending_ != nullptr);
        pending_->consume(count);
        if (pending_->is_empty()) pending_.reset();
    }
    void clear() { pending_.reset(); }

private:
    std::unique_ptr<pending_output> pending_;  // null if empty
};

}  // namespace pgtorii::core
