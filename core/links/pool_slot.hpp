#pragma once

#include <cstddef>

namespace pgtorii::core {

class budget_account;

/// Each server has a budget of pool slots, identified by a standby's node ID or by this constant.
/// The primary's budget belongs to whichever node is the primary, so that its slots and its queue
/// outlast a failover.
inline constexpr int primary_budget = -1;
inline constexpr std::size_t budget_count_max = 129;
constexpr std::size_t index_of_budget(int server)
{
    return static_cast<std::size_t>(server - primary_budget);
}

/// The right to use one connection of a pool to one server.
struct pool_slot {
    budget_account* account = nullptr;  ///< Null if no slot is held.
    int worker = 0;                     ///< The worker that holds the slot.
    explicit operator bool() const { return account != nullptr; }
};

}  // namespace pgtorii::core
