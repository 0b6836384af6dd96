#pragma once

#include <chrono>

namespace pgtorii {

/// The clock of every deadline: it never goes back. Wall-clock time is only for people (logs,
/// SHOW).
class clock : public std::chrono::steady_clock {
public:
    static time_point now() noexcept
    {
        if (virtual_now_) [[unlikely]]
            return *virtual_now_;
        return steady_clock::now();
    }

private:
    friend class virtual_clock;

    inline static thread_local const time_point* virtual_now_ = nullptr;
};

/// For tests: while it lives, the clock of its thread moves only by advance().
class virtual_clock {
public:
    virtual_clock() { clock::virtual_now_ = &now_; }
    ~virtual_clock() { clock::virtual_now_ = nullptr; }
    virtual_clock(const virtual_clock&) = delete;
    virtual_clock& operator=(const virtual_clock&) = delete;

    void advance(clock::duration length) { now_ += length; }

private:
    clock::time_point now_ = clock::now();
};

}  // namespace pgtorii
