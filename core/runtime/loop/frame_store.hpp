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
        if (auto* const free_list = free_list_for(size); free_list && free_list->first) {
            --free_list->count;
            return std::exchange(free_list->first, free_list->first->next);
        }
        return ::operator new(rounded(size));
    }
    static void give(void* frame, std::size_t size) noexcept
    {
        auto* const free_list = free_list_for(size);
        if (!free_list || free_list->count == kept_count_max) return ::operator delete(frame);
        free_list->first = ::new (frame) free_frame{free_list->first};
        ++free_list->count;
    }
    /// Frees the frames that this thread has cached.
    static void clear() noexcept
    {
        for (std::size_t size = step; size <= kept_bytes_max; size += step) {
            const auto* const cached = free_list_for(size);
            while (cached && cached->first) ::operator delete(take(size));
        }
    }

private:
    struct free_frame {
        free_frame* next;
    };
    /// The free frames of one size class.
    struct free_list {
        free_frame* first;
        std::size_t count;
    };
    static constexpr std::size_t step = 16;  // the width of a size class in bytes
    static constexpr std::size_t kept_bytes_max = 1024;
    static constexpr std::size_t kept_count_max = 32;

    static constexpr std::size_t size_class_of(std::size_t size)
    {
        return (size + step / 2 - 1) / step;
    }
    /// Rounds up only as far as malloc does anyway, since every idle client holds two frames.
    static constexpr std::size_t rounded(std::size_t size)
    {
        return size_class_of(size) * step + step / 2;
    }
    static free_list* free_list_for([[maybe_unused]] std::size_t size)
    {
#ifndef PGTORII_KEEPS_NO_FRAMES
        static thread_local constinit std::array<free_list, size_class_of(kept_bytes_max) + 1>
            free_lists{};
        if (size <= kept_bytes_max) return &free_lists[size_class_of(size)];
#endif
        return nullptr;
    }
};

}  // namespace pgtorii::runtime
