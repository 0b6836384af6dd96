#pragma once

#include "ha/view/cluster_config.hpp"
#include "ha/view/failover_history.hpp"
#include "ha/view/status_file.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace pgtorii::ha {

// Whether a server is in service. The values are stored by number: add new ones at the end.

enum class node_state : std::uint8_t {
    serving,
    down,       ///< It failed, and waits for pcp_attach_node or auto_failback.
    detached,   ///< An administrator has detached it.
    rejoining,  ///< It failed or is being moved, and serves when it streams from the primary.
    former_primary,
    false_primary,  ///< It was promoted while the primary was serving.
};

/// Whether a node's WAL is that of the primary. Timeline numbers alone don't show it: two standbys
/// that are promoted independently choose the same number.
enum class node_history : std::uint8_t {
    unknown,    ///< Not verified since the primary's timeline began.
    current,    ///< It is on the primary's timeline.
    diverged,   ///< It was promoted beside the primary, or streamed from such a server.
    unwatched,  ///< Unknown, and it may have changed its timeline while no probe could see that.
};

enum class sync_role : std::uint8_t {
    none,    ///< synchronous_standby_names does not match it.
    member,  ///< It may have confirmed a commit.
};

struct node_record {
    node_state state = node_state::serving;
    node_history history = node_history::unknown;
    sync_role sync = sync_role::none;
    std::string name{};  ///< Its name as a standby, if that is not backend_application_name.
    bool needs_follow_command = false;  ///< follow_primary_command has yet to finish for it.
    bool needs_repointing = false;      ///< auto_promote has yet to point it at the primary.
    /// Its promotion was ordered, but no failover waits for the outcome any more.
    bool was_abandoned = false;
    /// Identifies the server even if its node ID changes.
    std::string identity{};
    /// A switchover may have created standby.signal there while it was the primary.
    bool has_standby_signal = false;
    std::string slot_name{};  ///< The name of its replication slot on the primary.
    friend bool operator==(const node_record&, const node_record&) = default;
};

/// A synchronous standby that is not a configured backend, so pgtorii cannot query its LSN.
struct external_standby {
    std::string name;
    std::uint64_t disconnect_lsn = 0;  ///< The primary's position when it reported this one gone.
    friend bool operator==(const external_standby&, const external_standby&) = default;
};

/// The primary's synchronous replication; node_record::sync names the backends that take part.
/// Every acknowledged commit lies below `confirmed_lsn`, or is on `count` of these standbys.
struct synchronous_set {
    std::string setting{};  ///< synchronous_standby_names
    int count = 0;          ///< Confirmations that a commit needs. Zero: asynchronous.
    std::vector<external_standby> externals{};
    std::uint64_t confirmed_lsn = 0;  ///< No server with less WAL is promoted automatically.
    /// The primary's default synchronous_commit does not wait for standbys.
    bool is_optional = false;
    std::uint64_t since_lsn = 0;  ///< Earlier commits may have been asynchronous.
    bool is_owned = false;        ///< synchronous_mode manages the setting.
    bool is_changing = false;     ///< The server may have another value than `setting`.
    /// Incremented to force a write of the record before a server is changed. A deposed watchdog
    /// leader fails that write, and so changes nothing.
    std::uint64_t change_count = 0;
    friend bool operator==(const synchronous_set&, const synchronous_set&) = default;
};

/// The steps of a failover or switchover.
enum class plan_step : std::uint8_t {
    none,
    checking,     ///< Switchover: nothing is changed yet.
    leaving,      ///< Switchover: new transactions wait, open ones end.
    delegating,   ///< Switchover: Patroni does the rest.
    closing,      ///< No session writes any more; a reachable old primary is made read-only.
    catching_up,  ///< Switchover: the candidate replays the last WAL.
    gathering,    ///< Switchover: the other standbys move to the candidate.
    choosing,     ///< Failover: waits for a safe candidate.
    fencing,      ///< fence_command or restart_command runs.
    promoting,    ///< The candidate may be a primary already.
};

/// The change of primary that is under way.
struct change_plan {
    plan_step step = plan_step::none;
    bool is_switchover = false;
    int candidate = -1;
    std::string candidate_start{};  ///< Its start time: a restart cancels a pending promotion.
    /// The candidates (%m) for which failover_command has finished.
    std::vector<int> commands_run{};
    std::string loss{};         ///< Describes the data that promoting the candidate may lose.
    std::uint64_t event = 0;    ///< The number of its entry in the event history.
    bool restarts = false;      ///< The old primary becomes a standby before the promotion.
    std::uint64_t end_lsn = 0;  ///< Switchover: the end of the old primary's last commit.
    /// synchronous_mode has set synchronous_standby_names on the candidate, or has given up.
    bool is_prepared = false;
    std::string standby_names{};  ///< That setting, if it applies from the first commit on.
    /// Failover: the old primary is being restarted, so no standby is promoted automatically.
    bool awaits_old_primary = false;

    bool is_active() const { return step != plan_step::none; }
    /// Returns true if new transactions must wait.
    bool holds_clients() const { return step >= plan_step::leaving; }
    bool forbids_writes() const { return step >= plan_step::closing; }
    bool is_restarting() const { return restarts && step == plan_step::fencing; }
    friend bool operator==(const change_plan&, const change_plan&) = default;
};

/// How to undo the move of a standby to the candidate of a switchover.
struct moved_standby {
    int node = -1;
    int candidate = -1;
    std::string host{};  ///< Its previous sender. Empty: only its slot on the candidate is dropped.
    int port = 0;
    friend bool operator==(const moved_standby&, const moved_standby&) = default;
};

/// A physical replication slot that pgtorii has created, and may therefore drop.
struct created_slot {
    int node = -1;  ///< The server that has it.
    /// The standby that uses the slot; -1 for a copy that is kept in case of a failover.
    int standby = -1;
    std::string name{};  ///< Empty until the standby has reported it, if pgtorii rejoin created it.
    friend bool operator==(const created_slot&, const created_slot&) = default;
};

/// The decisions about the cluster. They are stored before they are acted on: in pgtorii_ha, and by
/// a quorum if there is a watchdog. Only failover_machine changes the record.
struct cluster_record {
    static constexpr std::size_t event_count_max = 16;
    static constexpr std::size_t slot_count_max = 128;

    std::uint64_t term = 0;    ///< The term of the watchdog leader that wrote it.
    std::uint64_t serial = 0;  ///< Grows with each write.
    std::uint64_t epoch = 0;   ///< Grows whenever another server is named as the primary.
    int primary = -1;
    /// Whether the fields below describe `primary`. If not, `primary` is unset or comes from an
    /// older state file.
    bool has_history = false;
    std::string address{};  ///< Host and port of the primary.
    std::uint64_t system_identifier = 0;
    std::uint32_t timeline = 0;
    std::uint64_t fork_lsn = 0;  ///< Where the timeline began, if known.
    std::uint64_t lsn = 0;       ///< A recent position of the primary. Zero: not known.
    int failover_slot_count = 0;
    int previous_primary = -1;
    synchronous_set sync{};
    std::vector<node_record> nodes{};  ///< Index is the node id.
    change_plan plan{};
    bool is_fenced = false;  ///< A failover or switchover may have made `primary` read-only.
    std::vector<moved_standby> moved{};
    std::vector<failover_record> events{};  ///< The oldest first.
    std::uint64_t event_count = 0;
    std::uint64_t replicated_lsn = 0;  ///< A recent position that some standby has replayed.
    std::string start_time{};          ///< The primary's start time when its WAL was last checked.
    bool is_restored = false;  ///< That check found WAL missing, as after a restore from a backup.
    bool is_paused = false;    ///< An administrator has paused automatic failover.
    std::vector<created_slot> slots{};
    std::uint64_t loss_count = 0;  ///< Changes of primary that may have lost commits.

    /// A node that the record does not know yet is `rejoining`.
    const node_record& node(int id) const;
    node_record& edit(int id);
    friend bool operator==(const cluster_record&, const cluster_record&) = default;
};

/// Applies the statuses from pgpool_status, which Pgpool-II or an administrator may have changed.
/// If `statuses` is empty, the recorded ones are discarded, as by -D. The history is kept.
void apply_statuses(cluster_record& record, const std::vector<remembered_status>& statuses,
                    const cluster_config& config);

}  // namespace pgtorii::ha
