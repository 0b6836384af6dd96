#pragma once

#include "config/parameters/settings.hpp"

#include <optional>
#include <string>
#include <string_view>

// Changes to a sound configuration that would move reads to the standbys. A suggestion is no
// problem: it is not counted, and changes no exit code.

namespace pgtorii::admin::problems {

struct suggestion {
    std::string_view message;
    std::string_view hint;

    /// Formats it like a diagnostic of `file`, without a newline.
    std::string text(std::string_view file) const;
};

/// Suggests load_balance_driver_transactions if it is off and standbys serve reads.
std::optional<suggestion> suggest_driver_transactions(const config::settings& values);
/// Likewise for load_balance_read_write_transactions, which earlier releases of init turned off.
std::optional<suggestion> suggest_read_write_transactions(const config::settings& values);

}  // namespace pgtorii::admin::problems
