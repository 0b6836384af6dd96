#pragma once

#include "routing/sql/set_config.hpp"

namespace pgtorii::routing {

/// Returns the texts that a part of a setting's name takes from an array or a JSON value. Returns
/// nullopt if the value cannot be read.
std::optional<std::vector<std::string>> listed_names(const set_config_call::name_part& part,
                                                     const bound_value& list);

}  // namespace pgtorii::routing
