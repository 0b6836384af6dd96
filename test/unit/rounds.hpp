#pragma once

#include <algorithm>

namespace pgtorii::test {

/// Scales the number of generated inputs of a slow test, and any count that depends on it. Without
/// optimization, as in the preset asan-sessions, the sanitizers make such a test take minutes.
template <class Count>
constexpr Count rounds(Count usual)
{
#if __has_feature(address_sanitizer) && !defined(__OPTIMIZE__)
    return std::max<Count>(usual / 50, 2);
#else
    return usual;
#endif
}

}  // namespace pgtorii::test
