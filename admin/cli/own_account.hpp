#pragma once

#include <string>

namespace pgtorii::admin {

/// The operating system account that runs this process. The strings are empty if it has no passwd
/// entry.
struct account {
    std::string name;
    std::string home;
};

account own_account();

}  // namespace pgtorii::admin
