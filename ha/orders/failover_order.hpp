#pragma once

#include "ha/orders/slot_order.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// An action that failover_machine asks of its driver, once the record is stored.
struct failover_order {
    enum class kind : std::uint8_t {
        command,        ///< Run `text` in a shell.
        check,          ///< Verify that the standbys of `node` may stream from `other`.
        leave,          ///< Wait at most `limit` until no transaction is open on `node`.
        close,          ///< Wait until every session has seen that writes are stopped.
        fence,          ///< Make `node`, the primary of timeline `other`, read-only.
        unfence,        ///< Make a fenced `node` writable again.
        position,       ///< Flush the WAL of `node` and return its end.
        promote,        ///< Call pg_promote() on `node`.
        follow,         ///< Make the standby `node` stream from `other`.
        end_follow,     ///< Restore the original restore_command of `node` after `follow`.
        seal,           ///< Keep the standby `node` from receiving WAL. `text` identifies the seal.
        unseal,         ///< Undo `seal`, unless the WAL has diverged from the primary `other`.
        guard_archive,  ///< Keep `node` from restoring the WAL of `timeline` past `lsn`.
        lock_standby_names,  ///< Take the lock on synchronous_standby_names of `node`.
        set_standby_names,   ///< Set it to `text` under `lock`, and verify that it applies.
        restore,   ///< Undo `follow`: stream from `text` and `port`, and drop `names` on `other`.
        delegate,  ///< Ask Patroni to make `node` the leader.
        check_demotion,  ///< Verify that the primary `node` can be a standby of `other`, as `text`.
        demote,          ///< Make `node` a standby of `other` at its next start, with `conninfo`.
        undo_demotion,   ///< Remove standby.signal from `node`, unless it is in recovery.
        stop_restart,    ///< Kill restart_command, if it is still running.
        check_slot,  ///< Drop the slot `text` of `node` if the standby `other` does not name it.
        drop_slot,   ///< Drop the slot `text` of `node`, unless it is in use.
        maintain_slots,  ///< Read or change the replication slots of `node`.
    };
    kind what;
    int node = -1;
    /// A second node ID, or a timeline. Each kind above gives its meaning, and that of `text`.
    int other = -1;
    std::string text{};
    int port = 0;
    std::uint32_t timeline = 0;  ///< `seal`, `guard_archive`: that of the old primary.
    std::uint64_t lsn = 0;
    std::chrono::milliseconds limit{};
    std::vector<std::string> names{};  ///< The standbys or slots concerned.
    /// `follow`: a running primary whose stream to `names` has to be ended.
    /// `drop_slot`: the server that `other` seems to have moved to.
    int sender = -1;
    std::string conninfo{};     ///< `restore`: the whole previous value, if it is still known.
    bool is_queued = false;     ///< Queued commands run one after the other.
    bool is_restart = false;    ///< The command is restart_command.
    bool is_exclusive = false;  ///< Two such commands never overlap.
    /// The seal (the marker in primary_conninfo that stops streaming) that `node` had at the last
    /// probe. If it differs now, a later decision has superseded this action.
    std::string seal{};
    /// `follow`, `unseal`: a primary_conninfo that a script keeps in another file prevails.
    bool prefers_file = false;
    bool ends_conflicts = false;  ///< `follow`: terminate sessions that block WAL replay.
    /// `set_standby_names`: the number of confirmations that commits are known to need.
    int recorded_count = 0;
    bool is_strict = false;  ///< `set_standby_names`: no commit may go unconfirmed.
    std::shared_ptr<void> lock{};
    slot_request slots{};
    std::uint64_t id = 0;

    /// Whether other actions for the node may run at the same time.
    bool is_background() const
    {
        return what == kind::end_follow || what == kind::maintain_slots ||
               what == kind::lock_standby_names || what == kind::set_standby_names;
    }
};

struct order_result {
    /// Whether the action has succeeded.
    bool is_done = false;
    std::string cause{};  ///< The error, if the action failed.
    /// The LSN from `position`; for `set_standby_names`, the end of all earlier commits.
    std::uint64_t lsn = 0;
    /// The server is unchanged: `promote` has not begun, `seal` found no primary_conninfo, or
    /// another action found that setting sealed or unsealed since the last probe.
    bool had_no_effect = false;
    std::string conninfo{};      ///< From `follow`: the previous primary_conninfo.
    std::string created_slot{};  ///< A slot created on `other`, even if the action then failed.
    bool is_slot_gone = false;   ///< The replication slot was dropped, or did not exist.
    /// From `check_slot` without a name: the standby's primary_slot_name.
    std::string slot_name{};
    slot_report slots{};
    bool is_diverged = false;  ///< From `follow` and `unseal`: the standby stays sealed.
    /// From `seal`: the standby has a restore_command that a reload can change.
    bool has_archive = false;
    bool is_verified = false;  ///< From `set_standby_names`: the value applies to later commits.
    /// From `lock_standby_names`: the session that holds the lock. It is closed when the last copy
    /// of this pointer is destroyed.
    std::shared_ptr<void> lock{};
};

/// An administrator's command.
struct admin_request {
    enum class kind : std::uint8_t {
        detach,
        attach,
        promote,
        pause,
        resume,
        adopt_slot,
        restart_primary
    };
    kind what;
    int node = -1;
    std::chrono::milliseconds drain_timeout{};  ///< `promote`: how long open transactions may take.
    std::uint64_t id = 0;
};

}  // namespace pgtorii::ha
