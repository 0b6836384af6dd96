// A library for LD_PRELOAD that counts a program's locks into the file PGTORII_LOCK_COUNTS: all of
// them, and those that another thread held last. Only the latter move a cache line between cores.
#include <array>
#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>

namespace {

struct lock_counts {
    std::atomic<std::uint64_t> all;
    std::atomic<std::uint64_t> shared;
};

lock_counts* map_counts()
{
    const int file = ::open(std::getenv("PGTORII_LOCK_COUNTS"), O_RDWR | O_CLOEXEC);
    void* const memory =
        ::mmap(nullptr, sizeof(lock_counts), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (memory == MAP_FAILED) std::abort();
    return static_cast<lock_counts*>(memory);
}

template <class Lock>
int count_and_lock(void* function, Lock* lock)
{
    static auto* const counts = map_counts();
    static std::array<std::atomic<pthread_t>, 1'000'003> last_holders;
    auto& last = last_holders[reinterpret_cast<std::uintptr_t>(lock) % last_holders.size()];
    ++counts->all;
    if (last.exchange(::pthread_self()) != ::pthread_self()) ++counts->shared;
    return reinterpret_cast<int (*)(Lock*)>(function)(lock);
}

}  // namespace

extern "C" int pthread_mutex_lock(pthread_mutex_t* lock) noexcept
{
    static void* const next = ::dlsym(RTLD_NEXT, __func__);
    return count_and_lock(next, lock);
}

extern "C" int pthread_rwlock_rdlock(pthread_rwlock_t* lock) noexcept
{
    static void* const next = ::dlsym(RTLD_NEXT, __func__);
    return count_and_lock(next, lock);
}

extern "C" int pthread_rwlock_wrlock(pthread_rwlock_t* lock) noexcept
{
    static void* const next = ::dlsym(RTLD_NEXT, __func__);
    return count_and_lock(next, lock);
}
