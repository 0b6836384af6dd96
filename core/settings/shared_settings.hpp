#pragma once

#include "config/parameters/settings.hpp"
#include "routing/rules/rules.hpp"

#include <memory>

namespace pgtorii::core {

/// A reload makes new ones: who holds these goes on with what was.
using settings_ptr = std::shared_ptr<const config::settings>;
using rules_ptr = std::shared_ptr<const routing::rules>;

}  // namespace pgtorii::core
