#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/loop/worker.hpp"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>

namespace pgtorii::core {

/// Counts the memory of all requests that do not fit in a worker's buffer. Any thread.
class request_memory {
public:
    /// Returns request_memory_max, or the value that its default stands for.
    static std::size_t limit(const config::settings& settings);
    /// Returns the size of all statement texts above which a long unnamed one is dropped after use.
    /// A client can notice that, so by default it happens only if the process is short of memory.
    static std::size_t statement_text_limit(const config::settings& settings);
    /// Returns what a buffer costs, with one copy for the analysis and one for the server.
    static std::size_t cost_of(std::size_t buffer_bytes) { return 3 * buffer_bytes; }

    static std::size_t used() { return used_.load(std::memory_order_relaxed); }
    /// Returns a number that changes whenever memory is released.
    static std::uint64_t release_count() { return release_count_.load(std::memory_order_relaxed); }

    static void add(std::size_t buffer_bytes) { used_ += cost_of(buffer_bytes); }
    static void release(std::size_t buffer_bytes)
    {
        used_ -= cost_of(buffer_bytes);
        ++release_count_;
    }

private:
    inline static std::atomic<std::size_t> used_{0};
    inline static std::atomic<std::uint64_t> release_count_{0};
};

/// What a client has sent and nobody has dealt with yet. Borrows a buffer of the worker while it
/// holds something; a message that is to be seen whole and is larger gets memory of its own for the
/// time it takes. Home worker only.
class input_buffer {
public:
    explicit input_buffer(runtime::worker& worker) : worker_(worker) {}
    ~input_buffer() { give_back(); }
    input_buffer(const input_buffer&) = delete;
    input_buffer& operator=(const input_buffer&) = delete;

    std::size_t size() const { return end_ - begin_; }
    std::size_t capacity() const { return capacity_; }
    bool is_empty() const { return begin_ == end_; }
    std::span<std::byte> bytes() { return {data_.get() + begin_, size()}; }
    std::span<const std::byte> bytes() const { return {data_.get() + begin_, size()}; }

    /// Room for at least `wanted` bytes in all (those present included), and for at least one more
    /// byte. Moves what is there to the front when that helps. Views into the buffer end with it.
    std::span<std::byte> prepare(std::size_t wanted)
    {
        if (begin_ == end_) begin_ = end_ = 0;
        if (capacity_ == 0 && wanted <= runtime::worker::buffer_bytes) {
            data_ = worker_.borrow_buffer();
            capacity_ = runtime::worker::buffer_bytes;
        } else if (wanted > capacity_) {
            grow(wanted);
        } else if (begin_ + wanted > capacity_ || end_ == capacity_) {
            std::memmove(data_.get(), data_.get() + begin_, size());
            end_ -= begin_;
            begin_ = 0;
        }
        return {data_.get() + end_, capacity_ - end_};
    }
    bool has_room() const { return capacity_ == 0 || size() < capacity_; }
    void commit(std::size_t count) { end_ += static_cast<std::uint32_t>(count); }
    void consume(std::size_t count)
    {
        begin_ += static_cast<std::uint32_t>(count);
        if (begin_ == end_) give_back();
    }

    /// Puts consumed bytes back in front. Views into the buffer end with it.
    void prepend(std::span<const std::byte> earlier) { insert(0, earlier); }
    /// Inserts bytes at an offset. Views into the buffer end with it.
    void insert(std::size_t offset, std::span<const std::byte> added)
    {
        if (added.empty()) return;
        (void)prepare(size() + added.size() + 1);
        auto* const first = data_.get() + begin_ + offset;
        std::memmove(first + added.size(), first, size() - offset);
        std::memcpy(first, added.data(), added.size());
        commit(added.size());
    }

private:
    void grow(std::size_t wanted)
    {
        auto larger = std::make_unique_for_overwrite<std::byte[]>(wanted);
        const auto present = size();
        if (present > 0) std::memcpy(larger.get(), data_.get() + begin_, present);
        give_back();
        data_ = std::move(larger);
        capacity_ = static_cast<std::uint32_t>(wanted);
        end_ = static_cast<std::uint32_t>(present);
        is_own_ = true;
        request_memory::add(capacity_);
    }
    void give_back()
    {
        if (is_own_) {
            data_.reset();
            request_memory::release(capacity_);
        } else {
            worker_.return_buffer(std::move(data_));
        }
        begin_ = end_ = capacity_ = 0;
        is_own_ = false;
    }

    runtime::worker& worker_;
    std::unique_ptr<std::byte[]> data_;  // null: there is none
    // No message is longer than 1 GB.
    std::uint32_t capacity_ = 0;
    std::uint32_t begin_ = 0;
    std::uint32_t end_ = 0;
    bool is_own_ = false;  // else it is the worker's
};

}  // namespace pgtorii::core
