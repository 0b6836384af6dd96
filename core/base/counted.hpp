#pragma once

#include <concepts>
#include <string>
#include <string_view>

namespace pgtorii {

/// Returns the count with a noun that has a regular plural: "1 client", "2 clients".
std::string counted(std::integral auto count, std::string_view noun)
{
    return std::to_string(count).append(" ").append(noun).append(count == 1 ? "" : "s");
}

}  // namespace pgtorii
