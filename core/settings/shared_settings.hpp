#pragma once

#include "config/parameters/settings.hpp"
#include "routing/rules/rules.hpp"

#include <memory>

namespace pgtorii::core {

/// Immutable snapshots. A reload creates new ones, and existing pointers keep the old values.
using settings_ptr = std::shared_ptr<const config::settings>;
using rules_ptr = std::shared_ptr<const routing::rules>;

}  // namespace pgtorii::core
