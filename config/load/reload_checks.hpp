#pragma once

#include "config/load/config_file.hpp"

namespace pgtorii::config {

/// Adds errors to `fresh` for what is accepted at startup, but is probably an accident at a reload:
/// a new unknown name, an effective access parameter that is no longer set, or a backend
/// that was removed in part or renumbered. `applied` is the file that `running` came from.
void check_reload(config_file& fresh, const config_file& applied, const settings& running);

}  // namespace pgtorii::config
