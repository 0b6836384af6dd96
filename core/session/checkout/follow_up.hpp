#pragma once

#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/statement_preparation.hpp"
#include "core/session/parts/session_state.hpp"

#include <array>

namespace pgtorii::core {

/// A query that completes the session's record of its state. It runs before the next request once
/// no transaction is open, which an error would abort.
struct follow_up {
    bool (*is_due)(const session_state&);
    runtime::task<bool> (*run)(session_state&);
    /// Any request may depend on it, so none is sent ahead meanwhile.
    bool stops_pipeline;
};

inline constexpr std::array follow_ups{
    follow_up{[](const session_state& session) { return session.effects.has_unconfirmed_names(); },
              confirm_names, true},
    follow_up{
        [](const session_state& session) { return session.record.prepared.has_undescribed(); },
        describe_sql_statements, false},
};

}  // namespace pgtorii::core
