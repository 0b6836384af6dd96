#pragma once

#include "core/prepared/prepared_statements.hpp"
#include "core/session/request/process_id_rewrite.hpp"

#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace pgtorii::core {

/// A request to the worker of another session. Only the requesting worker uses this object.
struct session_inquiry {
    bool is_answered = false;
    std::optional<session_process> session;  ///< Nullopt if the session has ended.
};
using inquiry_ptr = std::shared_ptr<const session_inquiry>;

/// The state of statements that use process IDs, from their analysis to their completion.
struct process_id_state {
    struct bound_portal {
        process_arguments arguments;
        std::vector<planned_signal> signals;
    };
    struct sent_signal {
        planned_signal signal;
        /// Answered when the target's worker has delivered the signal.
        inquiry_ptr receipt;
    };

    std::map<std::uint32_t, inquiry_ptr> lookups;  ///< By session ID, until the statement is sent.
    /// The portals that use process IDs, by each portal's private copy of its statement.
    std::map<std::weak_ptr<const prepared_statement>, bound_portal, std::owner_less<>> portals;
    std::map<std::size_t, std::vector<planned_signal>> query_signals;  ///< By statement index.
    std::vector<sent_signal> sent;
    bool is_terminated = false;  ///< Another session has called pg_terminate_backend() on this one.
};

}  // namespace pgtorii::core
