#include "core/process/service_manager.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <string>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

namespace pgtorii::core {

namespace {

constexpr int first_inherited_fd = 3;
constexpr int inherited_count_max = 100;
constexpr std::chrono::milliseconds keep_alive_period_min{100};

/// Returns the number in an environment variable, or 0.
int number_in(const char* variable)
{
    const char* const text = std::getenv(variable);
    int number = 0;
    if (text) std::from_chars(text, text + std::strlen(text), number);
    return number;
}

}  // namespace

void notify_service_manager(std::string_view state)
{
    const char* const path = std::getenv("NOTIFY_SOCKET");
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    const std::string_view name = path ? path : "";
    if (name.empty() || name.size() >= sizeof address.sun_path) return;
    std::ranges::copy(name, address.sun_path);
    if (name.front() == '@') address.sun_path[0] = '\0';  // the abstract namespace
    const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
    const runtime::descriptor notify_socket{::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
    [[maybe_unused]] const auto sent =
        ::sendto(notify_socket.get(), state.data(), state.size(), MSG_NOSIGNAL,
                 reinterpret_cast<const sockaddr*>(&address), length);
}

runtime::awaitable<> send_keep_alives(runtime::executor home)
{
    const int process = number_in("WATCHDOG_PID");
    if (!std::getenv("WATCHDOG_USEC") || (process != 0 && process != ::getpid())) co_return;
    // A limit that is too large for an int is read as 0.
    const std::chrono::microseconds limit{number_in("WATCHDOG_USEC")};
    const std::chrono::microseconds period =
        limit.count() > 0 ? std::max<std::chrono::microseconds>(limit / 4, keep_alive_period_min)
                          : std::chrono::minutes{1};
    runtime::timer pause{home};
    for (;;) {
        pause.expires_after(period);
        const auto wait_result = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(wait_result)) co_return;
        notify_service_manager("WATCHDOG=1");
    }
}

std::vector<runtime::descriptor> take_inherited_sockets()
{
    std::vector<runtime::descriptor> found;
    if (number_in("LISTEN_PID") != ::getpid()) return found;
    const int count = std::min(number_in("LISTEN_FDS"), inherited_count_max);
    for (int fd = first_inherited_fd; fd < first_inherited_fd + count; ++fd) {
        ::fcntl(fd, F_SETFD, FD_CLOEXEC);
        ::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) | O_NONBLOCK);
        found.emplace_back(fd);
    }
    return found;
}

}  // namespace pgtorii::core
