#pragma once

#include <cstdint>
#include <string>

namespace pgtorii::routing {

/// Overwrites with blanks what a long text repeats, so that its length costs the parser nothing:
/// items of a list, rows of VALUES, arms of CASE, terms of OR and AND that differ from an earlier
/// one in their constants only. No offset changes, and the facts of the text are the same: each
/// name stands in what is left. A list keeps its first 100 items, more than a function may have
/// arguments. Linear. Returns how many tokens are left.
std::uint64_t blank_repetitions(std::string& sql);

}  // namespace pgtorii::routing
