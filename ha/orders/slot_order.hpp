#pragma once

#include "ha/orders/slot_survey.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Returns the replication slot of a former primary that has no primary_slot_name of its own.
inline std::string default_slot_name(int node)
{
    return "pgtorii_node" + std::to_string(node);
}

/// A change to an inactive replication slot.
struct slot_change {
    enum class kind : std::uint8_t {
        create,        ///< Create a physical slot, and advance it to `lsn`.
        advance,       ///< Advance a physical slot to `lsn`.
        replace,       ///< Drop and create it. With `lsn` zero, it retains no WAL until it is used.
        drop,          ///< Drop a physical slot.
        drop_logical,  ///< Drop a logical failover slot that is not a synchronized one.
    };
    kind what;
    std::string name{};
    std::uint64_t lsn = 0;
    friend bool operator==(const slot_change&, const slot_change&) = default;
};

/// A new synchronized_standby_slots in postgresql.auto.conf.
struct standby_slots_change {
    std::optional<std::string> value{};  ///< Nullopt removes it from that file.
    /// For pgtorii.standby_slots: "(VALUE)", followed by the administrator's value if that was in
    /// the same file. Empty when the administrator's value applies again.
    std::string note{};
    friend bool operator==(const standby_slots_change&, const standby_slots_change&) = default;
};

/// The changes that `maintain_slots` makes on its node. An empty request only reads the slots.
struct slot_request {
    bool in_recovery = false;  ///< No slot is changed unless the server still has this role.
    std::vector<slot_change> changes{};
    std::optional<standby_slots_change> standby_slots{};

    bool is_empty() const { return changes.empty() && !standby_slots; }
};

struct slot_report {
    std::optional<slot_survey> survey{};
    std::vector<slot_change> changes{};  ///< The changes made, even if the action then failed.
    bool has_set_standby_slots = false;
};

}  // namespace pgtorii::ha
