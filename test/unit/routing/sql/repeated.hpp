#pragma once

#include <string>
#include <string_view>

namespace pgtorii::test {

inline std::string repeated(std::string_view unit, int count)
{
    std::string whole;
    for (int i = 0; i < count; ++i) whole += unit;
    return whole;
}

}  // namespace pgtorii::test
