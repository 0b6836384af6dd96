#include "core/runtime/net/keepalive.hpp"

#include <cstdint>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace pgtorii::runtime {

void set_keepalive_times(int socket, const config::settings& values)
{
    const auto set = [socket](int option, std::int64_t wanted) {
        const auto value = static_cast<int>(wanted);
        if (value > 0) ::setsockopt(socket, IPPROTO_TCP, option, &value, sizeof value);
    };
    set(TCP_KEEPIDLE, values.tcp_keepalives_idle.count());
    set(TCP_KEEPINTVL, values.tcp_keepalives_interval.count());
    set(TCP_KEEPCNT, values.tcp_keepalives_count);
    set(TCP_USER_TIMEOUT, values.tcp_user_timeout.count());
}

}  // namespace pgtorii::runtime
