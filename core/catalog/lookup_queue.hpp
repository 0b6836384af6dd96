#pragma once

#include "core/base/clock.hpp"
#include "routing/catalog/catalog_namespace.hpp"
#include "routing/sql/statement_facts.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace pgtorii::core {

struct pool;

/// A request to read the system catalog entries that a query needs.
struct lookup_request {
    std::shared_ptr<core::pool> pool;      ///< Provides the connection.
    routing::catalog_namespace_ptr space;  ///< The role and search_path of the session.
    /// The query to look up. Null asks instead for a recheck of the cached entries that begins
    /// after `asked_at`.
    routing::query_facts_ptr text;
    std::uint64_t floor = 0;  ///< Entries read since this catalog revision count as fresh.
    clock::time_point asked_at{};
    std::function<void()> wake{};  ///< Called once on any thread, also after a failure.
};

/// The catalog lookups of all workers for one database. One catalog_reader at a time serves them,
/// so concurrent misses share their queries and one connection. Any thread.
class lookup_queue {
public:
    enum class outcome : std::uint8_t {
        refused,  ///< The queue is full, or the reader has waited for its server for too long.
        queued,
        needs_reader,  ///< The request is queued, and the caller must start the reader.
    };

    /// Queues a request. If the caller must start a reader, `notify` is kept, and later calls wake
    /// the reader with it.
    outcome add(lookup_request request, clock::duration wait_max, std::function<void()> notify)
    {
        constexpr std::size_t request_count_max = 10'000;
        const std::lock_guard guard{mutex_};
        const bool is_stalled = notify_ && clock::now() - taken_at_ > wait_max;
        if (is_stalled || requests_.size() + held_count_ >= request_count_max)
            return outcome::refused;
        requests_.push_back(std::move(request));
        if (notify_) {
            if (requests_.size() == 1) notify_();
            return outcome::queued;
        }
        notify_ = std::move(notify);
        taken_at_ = clock::now();
        return outcome::needs_reader;
    }

    /// Returns the queued requests. The catalog_reader calls it before each round trip, with the
    /// number of requests that it still has.
    std::vector<lookup_request> take(std::size_t held_count)
    {
        const std::lock_guard guard{mutex_};
        taken_at_ = clock::now();
        held_count_ = held_count + requests_.size();
        return std::exchange(requests_, {});
    }

    /// Unregisters the catalog_reader and returns true, unless requests have arrived.
    bool try_stop()
    {
        const std::lock_guard guard{mutex_};
        if (!requests_.empty()) return false;
        notify_ = nullptr;
        held_count_ = 0;
        return true;
    }

    /// Records that the catalog_reader has run out of work. Returns how often it has in quick
    /// succession.
    std::size_t count_burst()
    {
        const std::lock_guard guard{mutex_};
        const auto now = clock::now();
        // Each pause halves the count, so a long burst survives a slow statement.
        constexpr std::int64_t bit_count = 12;
        const auto pauses = (now - std::exchange(idle_at_, now)) / std::chrono::milliseconds{200};
        burst_count_ >>= std::min<std::int64_t>(pauses, bit_count);
        return burst_count_ = std::min(burst_count_ + 1, (std::size_t{1} << bit_count) - 1);
    }

private:
    std::mutex mutex_;
    std::vector<lookup_request> requests_;
    std::function<void()> notify_;  // set while there is a reader
    clock::time_point taken_at_{};  // when the reader last took requests
    std::size_t held_count_ = 0;    // requests that the reader has taken but not finished
    clock::time_point idle_at_{};   // when the reader last ran out of work
    std::size_t burst_count_ = 0;
};

}  // namespace pgtorii::core
