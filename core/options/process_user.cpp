#include "core/options/process_user.hpp"

#include <fmt/format.h>

#include <cerrno>
#include <grp.h>
#include <pwd.h>
#include <stdexcept>
#include <system_error>
#include <unistd.h>

namespace pgtorii::core {

void become_process_user(const std::string& name)
{
    if (name.empty()) return;
    const auto* const account = ::getpwnam(name.c_str());
    if (account == nullptr)
        throw std::runtime_error{fmt::format("operating system user \"{}\" does not exist", name)};
    const auto user = account->pw_uid;
    const auto group = account->pw_gid;
    if (user == ::geteuid()) return;
    if (::initgroups(name.c_str(), group) == 0 && ::setgid(group) == 0 && ::setuid(user) == 0)
        return;
    const int cause = errno;
    throw std::system_error{cause, std::generic_category(),
                            fmt::format("could not switch to user \"{}\"", name)};
}

}  // namespace pgtorii::core
