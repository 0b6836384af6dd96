#pragma once

#include "core/links/replayed_state.hpp"
#include "core/session/parts/temporary_tables.hpp"
#include "core/settings/shared_settings.hpp"
#include "routing/rules/session_tracker.hpp"

#include <memory>

namespace pgtorii::core {

/// Holds what pgtorii knows of a session's state.
struct session_record : replayable_state {
    temporary_tables temporary;  ///< Only their names; they cannot be replayed.
    routing::session_tracker tracker;
    /// Holds the last unnamed statement, and the rules by which it was parsed.
    struct unnamed_statement {
        prepared_ptr made;
        rules_ptr rules;
    };
    std::unique_ptr<unnamed_statement> last_unnamed;  ///< Null before the first one.
};

}  // namespace pgtorii::core
