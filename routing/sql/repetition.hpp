#pragma once

#include <cstdint>
#include <string>

namespace pgtorii::routing {

/// Overwrites the repeated parts of a long query with spaces, to save parsing time. These are list
/// items, VALUES rows, CASE arms and OR or AND terms that differ from an earlier one only in their
/// constants. Offsets and facts do not change, since every name still occurs. A list keeps its
/// first 100 items, the most arguments that a function can have. Takes linear time, and returns the
/// number of remaining tokens.
std::uint64_t blank_repetitions(std::string& sql);

}  // namespace pgtorii::routing
