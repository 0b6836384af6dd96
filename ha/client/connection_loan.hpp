#pragma once

#include "core/runtime/net/control_connection.hpp"

#include <functional>
#include <memory>

namespace pgtorii::ha {

/// The connection of a health check that has just succeeded. The borrower either closes it, or
/// gives it back idle and with the settings of a new session.
struct connection_loan {
    std::shared_ptr<runtime::control_connection> connection{};  ///< Null: there is none to lend.
    std::function<void()> give_back{};
};

}  // namespace pgtorii::ha
