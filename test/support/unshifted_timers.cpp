// Preloaded ahead of libfaketime, this passes timerfd_settime() to the kernel unchanged.
//
// libfaketime shifts every absolute expiry time by the offset of the wall clock, even that of a
// monotonic timer, which setting the real clock does not affect. Asio arms a timer that is already
// due with the absolute time of 1 ns. Shifted, that is invalid or lies in the future, and all
// timers of the io_context stall.

#include <ctime>
#include <sys/syscall.h>
#include <unistd.h>

extern "C" int timerfd_settime(int timer, int flags, const itimerspec* value, itimerspec* previous)
{
    return static_cast<int>(::syscall(SYS_timerfd_settime, timer, flags, value, previous));
}
