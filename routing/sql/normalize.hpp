#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace pgtorii::routing {

/// A normalized text is cut after this many bytes.
inline constexpr std::size_t normalized_bytes_max = 1024;

/// Returns a statement with $n in place of its literals, without comments, and on one line. The
/// result is valid UTF-8. Requires a statement that the parser has accepted: in any other, a
/// misplaced quote turns the content of a string into names.
///
/// pg_query_normalize() is not used because it keeps comments and the literals of most utility
/// statements.
std::string normalize(std::string_view sql);

}  // namespace pgtorii::routing
