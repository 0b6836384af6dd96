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
    class reading {
    public:
        reading(reader_epochs& all, std::size_t reader) : place_(all.readers_[reader].since)
        {
            place_.store(all.now_.load());
        }
        ~reading() { place_.store(nobody); }
        reading(const reading&) = delete;
        reading& operator=(const reading&) = delete;

    private:
        std::atomic<std::uint64_t>& place_;
    };

    /// Records that an object has just been removed. Returns the epoch to pass to may_destroy().
    std::uint64_t note_taken_out() { return now_.fetch_add(1); }
    /// Returns true if every reader is inactive or began after that epoch.
    bool may_destroy(std::uint64_t taken_out) const
    {
        for (const auto& each : readers_) {
            if (each.since.load() <= taken_out) return false;
        }
        return true;
    }

private:
    static constexpr std::uint64_t nobody = std::numeric_limits<std::uint64_t>::max();
    struct alignas(64) reader {
        std::atomic<std::uint64_t> since{nobody};
    };

    std::atomic<std::uint64_t> now_{0};
    std::vector<reader> readers_;
};

}  // namespace pgtorii::core
