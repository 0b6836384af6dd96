#pragma once

#include <string>

namespace pgtorii::admin {

/// The operating system's entry of the user that runs this process. Texts are empty if there is
/// none.
struct account {
    std::string name;
    std::string home;
};

account own_account();

}  // namespace pgtorii::admin
