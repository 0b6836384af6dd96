#pragma once

#include "config/parameters/parameter.hpp"

#include <string>
#include <string_view>

namespace pgtorii::config {

/// A parameter that a name in a file stands for.
struct named_parameter {
    const parameter* row = nullptr;  ///< Null: Pgpool-II 4.3 and later don't have it.
    std::size_t index = 0;
    problem failure;  ///< With a row: the name is that of an indexed parameter, with a bad index.
};

/// Finds the parameter that `name` stands for, as Pgpool-II does: every name that begins with an
/// indexed parameter's is that one, and what follows must be an index.
named_parameter find_named(std::string_view name);

/// Advice on a name that neither find_named nor former_settings knows: the nearest known name, or
/// nothing.
std::string advice_on_unknown(std::string_view name);

}  // namespace pgtorii::config
