#pragma once

#include <optional>
#include <string>

namespace pgtorii::ha {

/// Why a command of an administrator was not carried out, in Pgpool-II's words: scripts look for
/// them. A message begins with a lower-case letter, since the pcp_* programs cut others.
struct refusal {
    std::string message;
    std::string detail = {};  ///< Empty: none.
    bool is_fatal = false;    ///< PCP closes the connection behind it, as Pgpool-II does.
};

/// The outcome of a command: nullopt when it was carried out.
using outcome = std::optional<refusal>;

}  // namespace pgtorii::ha
