#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

// Decides whether a transaction was committed, after the answer to its commit was lost. No I/O.
//
// pg_xact_status() alone is not enough: an ID that reached no surviving WAL record is assigned
// again, and then reports another transaction's commit. So the transaction writes a record with
// its ID, the mark. If recovery has replayed that record, the ID was not assigned again.
namespace pgtorii::core {

struct commit_mark {
    std::uint64_t xid = 0;  ///< Zero if the transaction has no ID, because it has written nothing.
    std::uint64_t lsn = 0;  ///< The end of the WAL record.

    static constexpr std::string_view sql =
        "SELECT pg_catalog.txid_current_if_assigned(), CASE WHEN "
        "pg_catalog.txid_current_if_assigned() IS NOT NULL THEN "
        "pg_catalog.pg_logical_emit_message(true, 'pgtorii', '') END";
    /// Reads the body of the DataRow. Returns nullopt if it is malformed.
    static std::optional<commit_mark> read(std::span<const std::byte> row);
};

/// One uninterrupted run of a primary: from its start, promotion or crash recovery to the next.
/// Times are by a server's clock, and zero if NULL.
struct primary_run {
    using time = std::chrono::microseconds;

    std::uint64_t system = 0;  ///< The system identifier.
    std::uint64_t timeline = 0;
    /// The start of the postmaster, which survives the crash of a backend.
    time started{};
    std::uint64_t recovery_end = 0;  ///< The last replayed LSN; zero after a clean start.
    time statistics_reset{};         ///< Each crash recovery changes it.
    time last_replayed_commit{};     ///< By the previous primary's clock.
    time seen_at{};                  ///< The run lasted at least until then.
    bool has_streamed = false;       ///< The server was a standby, and has not crashed since.
    bool allows_marks = false;       ///< Every role may call the functions in commit_mark::sql.

    int node = -1;
    std::uint64_t number = 0;  ///< The position among the runs that this process has seen.

    bool is_same(const primary_run& other) const
    {
        return system == other.system && timeline == other.timeline && started == other.started &&
               recovery_end == other.recovery_end;
    }

    /// Returns the query whose single value read() parses. It fails on a standby.
    static const std::string& sql();
    static std::optional<primary_run> read(std::string_view value);
};

/// Effects that the status of a transaction ID does not account for. True means possible.
struct side_effects {
    bool notifications = false;    ///< Sent at commit, even if the transaction had no ID before.
    bool foreign_tables = false;   ///< Committed on the remote server before the local commit.
    bool unlogged_tables = false;  ///< Emptied by recovery.
};

/// What the current primary reports about a transaction ID and its database.
struct xid_report {
    enum class status : std::uint8_t { unknown, unassigned, in_progress, aborted, committed };

    status what = status::unknown;
    bool has_foreign_tables = true;
    bool has_unlogged_tables = true;
    bool waits_for_apply = false;  ///< synchronous_commit is remote_apply.

    /// Returns the query whose single value read() parses.
    static std::string sql(std::uint64_t xid);
    static xid_report read(std::string_view value);
};

enum class commit_outcome : std::uint8_t { committed, rolled_back, unknown, in_progress };

struct commit_finding {
    commit_outcome outcome = commit_outcome::unknown;
    std::string_view reason{};  ///< A sentence that explains an unknown outcome.
};

/// Decides whether a transaction has committed. It wrote the WAL record `mark` on the primary
/// `before`, and `report` comes from the primary `now`.
commit_finding judge_commit(const commit_mark& mark, const side_effects& effects,
                            const primary_run& before, const primary_run& now,
                            const xid_report& report);

}  // namespace pgtorii::core
