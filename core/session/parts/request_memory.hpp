#pragma once

#include "config/parameters/settings.hpp"

#include <atomic>
#include <cstddef>
#include <cstdint>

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

}  // namespace pgtorii::core
