// A preloaded resolver for tests. It hangs on names that end in ".hangs", and on the reverse lookup
// of 127.0.0.2. The first lookup of a name that ends in ".fades" returns 127.0.0.1, and later ones
// hang. A name that ends in ".moves" resolves to the address in the file of that name in the
// directory PGTORII_NAMES. All other lookups go to the system's resolver.

#include <atomic>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <fstream>
#include <netdb.h>
#include <netinet/in.h>
#include <string_view>
#include <unistd.h>

namespace {

[[noreturn]] void hang()
{
    for (;;) ::pause();
}

}  // namespace

extern "C" int getaddrinfo(const char* name, const char* service, const addrinfo* hints,
                           addrinfo** found)
{
    if (name && std::string_view{name}.ends_with(".hangs")) hang();
    static std::atomic<bool> has_faded = false;
    if (name && std::string_view{name}.ends_with(".fades")) {
        if (has_faded.exchange(true)) hang();
        name = "127.0.0.1";
    }
    std::string address;
    if (name && std::string_view{name}.ends_with(".moves")) {
        std::ifstream{std::string{std::getenv("PGTORII_NAMES")} + "/" + name} >> address;
        name = address.c_str();
    }
    static const auto next =
        reinterpret_cast<decltype(&::getaddrinfo)>(::dlsym(RTLD_NEXT, "getaddrinfo"));
    return next(name, service, hints, found);
}

extern "C" int getnameinfo(const sockaddr* address, socklen_t length, char* host,
                           socklen_t host_size, char* service, socklen_t service_size, int flags)
{
    sockaddr_in wanted{};
    if (length == sizeof wanted) std::memcpy(&wanted, address, sizeof wanted);
    const bool asks_name = host && (flags & NI_NUMERICHOST) == 0;
    if (asks_name && wanted.sin_addr.s_addr == ::htonl(INADDR_LOOPBACK + 1)) hang();
    static const auto next =
        reinterpret_cast<decltype(&::getnameinfo)>(::dlsym(RTLD_NEXT, "getnameinfo"));
    return next(address, length, host, host_size, service, service_size, flags);
}
