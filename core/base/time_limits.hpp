#pragma once

#include <chrono>
#include <cstdlib>

namespace pgtorii {

/// Fixed time limits that change what a client sees, and that a busy host can exceed. So that no
/// test has to race them, an environment variable can replace each. They are not for users.
struct time_limits {
    using milliseconds = std::chrono::milliseconds;

    /// How long a client's BEGIN is held back from the server, to be sent with the next statement.
    milliseconds deferred_begin = from("PGTORII_TEST_DEFERRED_BEGIN_MS", 10);
    /// How long BEGIN is held back from the primary in a transaction that reads from a standby.
    milliseconds deferred_read = from("PGTORII_TEST_DEFERRED_READ_MS", 200);
    /// How long a read waits for its Sync before it is sent without.
    milliseconds late_sync = from("PGTORII_TEST_LATE_SYNC_MS", 3000);
    /// How long a transaction keeps its locks on a standby that it does not use.
    milliseconds idle_standby = from("PGTORII_TEST_IDLE_STANDBY_MS", 250);
    /// The pause after which a session that runs much DDL releases its connections.
    milliseconds ddl_pause = from("PGTORII_TEST_DDL_PAUSE_MS", 20);
    /// The time between the state checks of a session with defer_state_check. Also the pause after
    /// which a session is checked whose functions are not analyzed.
    milliseconds state_check = from("PGTORII_TEST_STATE_CHECK_MS", 1000);
    /// How long a session waits for memcached.
    milliseconds memcached = from("PGTORII_TEST_MEMCACHED_MS", 100);
    /// How long an idle connection is reserved for a session that may call currval(): enough
    /// for an application on a local network that does so at once.
    milliseconds currval_reservation = from("PGTORII_TEST_CURRVAL_RESERVATION_MS", 10);
    /// How long a session that already holds a pool slot (the right to a server connection) waits
    /// for another one on a standby.
    milliseconds standby_slot = from("PGTORII_TEST_STANDBY_SLOT_MS", 100);
    /// How long a pool keeps an idle pool slot for which a larger pool waits.
    milliseconds slot_linger = from("PGTORII_TEST_SLOT_LINGER_MS", 10);
    /// After a commit that takes this long, pgtorii checks whether the wait for synchronous
    /// standbys was canceled. One more round trip hardly delays such a request.
    milliseconds slow_commit = from("PGTORII_TEST_SLOW_COMMIT_MS", 100);
    /// How long a cancel request waits for the other pgtorii instances to which it was forwarded.
    milliseconds peer_cancel = from("PGTORII_TEST_PEER_CANCEL_MS", 3000);

private:
    static milliseconds from(const char* variable, int otherwise) noexcept
    {
        const char* const text = std::getenv(variable);
        const auto value = text ? std::strtol(text, nullptr, 10) : 0;
        return milliseconds{value > 0 ? value : otherwise};
    }
};

inline const time_limits fixed_limits;

}  // namespace pgtorii
