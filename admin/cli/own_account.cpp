#include "admin/cli/own_account.hpp"

#include <pwd.h>
#include <unistd.h>

namespace pgtorii::admin {

account own_account()
{
    const auto* const known = ::getpwuid(::geteuid());
    if (known == nullptr) return {};
    return {.name = known->pw_name, .home = known->pw_dir};
}

}  // namespace pgtorii::admin
