#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <vector>

namespace pgtorii::core {

/// Epoch-based reclamation: determines when an object that was removed from a lock-free structure
/// can be destroyed. Each reader publishes the epoch at which it began. All operations are
/// sequentially consistent, so a reader that appears inactive cannot see an object that was removed
/// earlier.
class reader_epochs {
public:
    explicit reader_epochs(std::size_t reader_count) : readers_(reader_count) {}

    /// Protects the objects that a reader finds from destruction. A reader has at most one guard.
    class read_guard {
    public:
        read_guard(reader_epochs& all, std::size_t reader) : epoch_(all.readers_[reader].since)
        {
            epoch_.store(all.now_.load());
        }
        ~read_guard() { epoch_.store(inactive); }
        read_guard(const read_guard&) = delete;
        read_guard& operator=(const read_guard&) = delete;

    private:
        std::atomic<std::uint64_t>& epoch_;
    };

    /// Records that an object has just been removed. Returns the epoch to pass to may_destroy().
    std::uint64_t note_retired() { return now_.fetch_add(1); }
    /// Returns true if every reader is inactive or began after that epoch.
    bool may_destroy(std::uint64_t retired_at) const
    {
        for (const auto& each : readers_) {
            if (each.since.load() <= retired_at) return false;
        }
        return true;
    }

private:
    static constexpr std::uint64_t inactive = std::numeric_limits<std::uint64_t>::max();
    struct alignas(64) reader {
        std::atomic<std::uint64_t> since{inactive};
    };

    std::atomic<std::uint64_t> now_{0};
    std::vector<reader> readers_;
};

}  // namespace pgtorii::core
