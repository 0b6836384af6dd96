#pragma once

#include <array>
#include <cstddef>
#include <new>
#include <utility>

// Frames are not reused under a sanitizer, which would otherwise miss a use after free.
#if defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define PGTORII_KEEPS_NO_FRAMES
#endif
#endif

namespace pgtorii::runtime {

/// A thread-local cache of coroutine frames, which saves an allocation for each client request.
class frame_store {
public:
    static void* take(std::size_t size)
    {
        if (auto* const shelf = shelf_for(size); shelf && shelf->first) {
            --shelf->count;
            return std::exchange(shelf->first, shelf->first->next);
        }
        return ::operator new(rounded(size));
    }
    static void give(void* frame, std::size_t size) noexcept
    {
        auto* const shelf = shelf_for(size);
        if (!shelf || shelf->count == kept_count_max) return ::operator delete(frame);
        shelf->first = ::new (frame) unused{shelf->first};
        ++shelf->count;
    }

private:
    struct unused {
        unused* next;
    };
    /// The free frames of one size class.
    struct shelf {
        unused* first;
        std::size_t count;
    };
    static constexpr std::size_t step = 16;
    static constexpr std::size_t kept_bytes_max = 1024;
    static constexpr std::size_t kept_count_max = 32;

    static constexpr std::size_t number_of(std::size_t size)
    {
        return (size + step / 2 - 1) / step;
    }
    /// Rounds up only as far as malloc does anyway, since every idle client holds two frames.
    static constexpr std::size_t rounded(std::size_t size)
    {
        return number_of(size) * step + step / 2;
    }
    static shelf* shelf_for([[maybe_unused]] std::size_t size)
    {
#ifndef PGTORII_KEEPS_NO_FRAMES
        static thread_local constinit std::array<shelf, number_of(kept_bytes_max) + 1> shelves{};
        if (size <= kept_bytes_max) return &shelves[number_of(size)];
#endif
        return nullptr;
    }
};

}  // namespace pgtorii::runtime
