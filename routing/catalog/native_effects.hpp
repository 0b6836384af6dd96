#pragma once

#include <string_view>

namespace pgtorii::routing {

// The effects of functions that have no source to analyze, as bits of routing::effect.

/// Returns the effects that follow from the name of a built-in function.
unsigned effects_of_builtin(std::string_view name);

/// Returns the effects that follow from pg_proc.provolatile of a built-in function.
unsigned effects_of_volatility(std::string_view name, char volatility);

/// Returns the effects of a function in C. `library` is pg_proc.probin, or the symbol of a
/// function in the language "internal".
unsigned effects_of_c_function(std::string_view library, std::string_view name, char volatility);

}  // namespace pgtorii::routing
