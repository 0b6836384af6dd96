#pragma once

#include "core/state/custom_names.hpp"
#include "core/state/prepared_statements.hpp"
#include "core/state/session_settings.hpp"
#include "routing/session_tracker.hpp"

#include <memory>

namespace pgtorii::core {

/// What a client has set up, and any server can be brought to.
struct session_record {
    session_settings settings;
    core::custom_names custom_names;  ///< That it has told to any server.
    prepared_statements prepared;
    routing::session_tracker tracker;
    /// The unnamed statement that was made last, and the rules by which it was read.
    struct unnamed_statement {
        prepared_ptr made;
        rules_ptr rules;
    };
    std::unique_ptr<unnamed_statement> last_unnamed;  ///< Null: none was made.
};

}  // namespace pgtorii::core
