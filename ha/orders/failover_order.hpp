#pragma once

#include "ha/orders/slot_order.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// An action that failover_machine asks of its driver, once the record is stored.
struct failover_order {
    enum class kind : std::uint8_t {
        command,         ///< Run `text` in a shell.
        check,           ///< Verify that the standbys of `node` may stream from `other`.
        leave,           ///< Wait at most `limit` until no transaction is open on `node`.
        close,           ///< Wait until every session goes by the stored record.
        fence,           ///< Make `node`, the primary of timeline `other`, read-only.
        unfence,         ///< Undo that.
        position,        ///< Flush the WAL of `node` and return its end.
        promote,         ///< Call pg_promote() on `node`.
        follow,          ///< Make the standby `node` stream from `other`.
        restore,         ///< Undo that: stream from `text` and `port`, and drop `names` on `other`.
        delegate,        ///< Ask Patroni to make `node` the leader.
        check_demotion,  ///< Verify that the primary `node` can be a standby of `other`, as `text`.
        demote,          ///< Make `node` a standby of `other` at its next start, with `conninfo`.
        undo_demotion,   ///< Remove standby.signal from `node`, unless it is in recovery.
        stop_restart,    ///< Kill restart_command, if it is still running.
        check_slot,  ///< Drop the slot `text` of `node` if the standby `other` does not name it.
        drop_slot,   ///< Drop the slot `text` of `node`, unless it is in use.
        maintain_slots,  ///< Carry out `slots` on `node`.
    };
    kind what;
    int node = -1;
    int other = -1;
    std::string text{};
    int port = 0;
    std::chrono::milliseconds limit{};
    std::vector<std::string> names{};  ///< The standbys or slots concerned.
    /// `follow`: a running primary whose stream to `names` has to be ended.
    /// `drop_slot`: the server that `other` seems to have moved to.
    int sender = -1;
    std::uint64_t fork_lsn = 0;  ///< `follow`: where the timeline of `other` began, if known.
    std::string conninfo{};      ///< `restore`: the whole previous value, if it is still known.
    bool is_queued = false;      ///< Queued commands run one after the other.
    bool is_restart = false;     ///< The command is restart_command.
    slot_request slots{};
    std::uint64_t id = 0;
};

struct order_result {
    bool is_done = false;
    std::string cause{};         ///< When not.
    std::uint64_t lsn = 0;       ///< Of `position`.
    bool had_no_effect = false;  ///< Of `promote`: the server has certainly not begun it.
    std::string conninfo{};      ///< Of `follow`: the previous primary_conninfo.
    std::string created_slot{};  ///< On `other`; also if the order has failed.
    bool is_slot_gone = false;   ///< Of `check_slot` and `drop_slot`.
    std::string slot_name{};  ///< Of `check_slot` without a name: the standby's primary_slot_name.
    slot_report slots{};
};

/// An administrator's command.
struct admin_request {
    enum class kind : std::uint8_t { detach, attach, promote, pause, resume, adopt_slot };
    kind what;
    int node = -1;
    std::chrono::milliseconds until_left{};  ///< `promote`: how long open transactions may take.
    std::uint64_t id = 0;
};

}  // namespace pgtorii::ha
