#pragma once

#include "core/prepared/prepared_statements.hpp"
#include "core/session/parts/temporary_tables.hpp"
#include "core/settings/custom_names.hpp"
#include "core/settings/session_settings.hpp"
#include "core/settings/shared_settings.hpp"
#include "routing/rules/session_tracker.hpp"

#include <memory>

namespace pgtorii::core {

/// Holds the session state that can be replayed on any server.
struct session_record {
    session_settings settings;
    /// Custom settings that the client has defined on any server.
    core::custom_names custom_names;
    prepared_statements prepared;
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
