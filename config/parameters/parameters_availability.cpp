#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter health_check_rows[] = {
    row<&settings::health_check_period>("health_check_period", "0",
                                        "Interval between health checks; 0 disables them. Without "
                                        "them, replication checks mark servers down.")
        .at_reload()
        .plain_number(),
    slot<&settings::backends, &backend::health_check_period>(
        "health_check_period", "0",
        "Per-node override of health_check_period for the backend with this node ID."),
    row<&settings::health_check_timeout>(
        "health_check_timeout", "20",
        "Time after which a health-check connection attempt is given up; 0 disables the timeout. "
        "Also applies to replication checks.")
        .at_reload()
        .plain_number(),
    slot<&settings::backends, &backend::health_check_timeout>(
        "health_check_timeout", "20",
        "Per-node override of health_check_timeout for the backend with this node ID."),
    row<&settings::health_check_user>("health_check_user", "",
                                      "User for health-check connections. If only one of this and "
                                      "sr_check_user is set, both checks use it.")
        .at_reload(),
    slot<&settings::backends, &backend::health_check_user>(
        "health_check_user", "",
        "Per-node override of health_check_user for the backend with this node ID."),
    row<&settings::health_check_password>(
        "health_check_password", "",
        "Password for the health-check user (plain, TEXT-, AES- or md5-prefixed); empty means look "
        "it up in pool_passwd.")
        .at_reload()
        .password(),
    slot<&settings::backends, &backend::health_check_password>(
        "health_check_password", "",
        "Per-node override of health_check_password for the backend with this node ID.")
        .password(),
    row<&settings::health_check_database>("health_check_database", "postgres",
                                          "Database for health checks; empty means postgres.")
        .at_reload(),
    slot<&settings::backends, &backend::health_check_database>(
        "health_check_database", "postgres",
        "Per-node override of health_check_database for the backend with this node ID."),
    row<&settings::health_check_max_retries>(
        "health_check_max_retries", "0",
        "Number of retries of a failed health check before the backend is marked down.")
        .at_reload(),
    slot<&settings::backends, &backend::health_check_max_retries>(
        "health_check_max_retries", "0",
        "Number of retries of a failed health check before the backend is marked down."),
    row<&settings::health_check_retry_delay>("health_check_retry_delay", "1",
                                             "Pause between retries of a failed health check.")
        .at_reload()
        .plain_number(),
    slot<&settings::backends, &backend::health_check_retry_delay>(
        "health_check_retry_delay", "1",
        "Per-node override of health_check_retry_delay for the backend with this node ID."),
    row<&settings::connect_timeout>("connect_timeout", "10000",
                                    "Time limit for the connect call to a backend, for ordinary "
                                    "sessions as well as health checks; 0 means none.")
        .at_reload()
        .plain_number(),
    slot<&settings::backends, &backend::connect_timeout>(
        "connect_timeout", "10000",
        "Per-node override of connect_timeout for the backend with this node ID."),
    row<&settings::health_check_test>(
        "health_check_test", "off",
        "Testing aid: lets a backend_down_request file in the work directory fake backend failures "
        "for the health check. Each line has a node ID, a tab and the word down.")
        .from("4.3.1"),
    row<&settings::health_check_write>(
        "health_check_write", "off",
        "Tests the primary with a write that commits locally. An error or a timeout counts as a "
        "failed health check. It needs no privileges, tests only the tablespace of "
        "health_check_database, and also runs if health_check_period is 0.")
        .at_reload()
        .ours(),
};

constexpr parameter failover_rows[] = {
    row<&settings::auto_failback>("auto_failback", "off",
                                  "Re-attaches a failed standby automatically once the primary "
                                  "reports it as streaming again.")
        .at_reload(),
    row<&settings::auto_failback_interval>(
        "auto_failback_interval", "1min",
        "Minimum time between two automatic failbacks. A standby that fails again sooner must "
        "first stream for this long.")
        .at_reload(),
    row<&settings::detach_false_primary>(
        "detach_false_primary", "off",
        "In streaming mode, treats a false primary as a failed node: failover_command runs for it, "
        "and it has to be attached again. A false primary gets no sessions in either case.")
        .at_reload(),
    row<&settings::failover_on_backend_error>(
        "fail_over_on_backend_error", "on",
        "Deprecated spelling of failover_on_backend_error; setting it logs a warning.")
        .at_reload()
        .old_name_of("failover_on_backend_error"),
    row<&settings::failback_command>(
        "failback_command", "",
        "Shell command run when a backend is attached; takes the failover placeholders.")
        .command()
        .at_reload(),
    row<&settings::failover_command>(
        "failover_command", "",
        "Shell command run when a backend is detached; takes the failover placeholders.")
        .command()
        .at_reload(),
    row<&settings::failover_on_backend_error>(
        "failover_on_backend_error", "on",
        "After an error on a session's server connection, marks the backend down after one failed "
        "health check, without retries.")
        .at_reload(),
    row<&settings::failover_on_backend_shutdown>(
        "failover_on_backend_shutdown", "off",
        "Counts a server that is shutting down or starting up as failing its health check, and "
        "marks it down without retries if it has reported the shutdown (57P01, 57P02) to a "
        "session.")
        .at_reload(),
    row<&settings::follow_primary_command>(
        "follow_primary_command", "",
        "Shell command run, in streaming mode after a primary change or a promote request, once "
        "for each backend left in down state; takes the failover placeholders.")
        .command()
        .at_reload(),
    row<&settings::search_primary_node_timeout>(
        "search_primary_node_timeout", "5min",
        "Time without a primary after which a warning is logged; the search continues. 0 disables "
        "the warning.")
        .at_reload(),
    row<&settings::auto_promote>(
        "auto_promote", "off",

        "Promotes a standby with SQL when the primary fails, and repoints the other standbys to "
        "it. failover_command and follow_primary_command, if set, replace these steps. "
        "PostgreSQL logs their new primary_conninfo, so keep the replication password in a "
        "passfile.")
        .at_reload()
        .ours(),
    row<&settings::failover_candidate>(
        "failover_candidate", "lsn",
        "Which standby is promoted: lsn chooses the one with the most WAL; main chooses the lowest "
        "node ID, as Pgpool-II does. With main, backend_failover_priority takes precedence.")
        .at_reload()
        .ours(),
    row<&settings::failover_max_lag>(
        "failover_max_lag", "-1",
        "Maximum known replication lag of a standby that is promoted automatically. -1 means 1MB "
        "with auto_promote, and no limit with a failover_command. For a standby that waits to be "
        "attached, -1 always means 1MB. WAL written under synchronous replication does not count.")
        .in(unit::bytes)
        .range(-1, int64_max)
        .at_reload()
        .ours(),
    row<&settings::failover_synchronous_guard>(
        "failover_synchronous_guard", "auto",
        "Blocks a failover if too few synchronous standbys can be checked. auto means on with "
        "auto_promote or synchronous_mode; a failover_command is held back only if the candidate "
        "is known to lack confirmed WAL.")
        .at_reload()
        .ours(),
    row<&settings::synchronous_mode>(
        "synchronous_mode", "off",
        "Lets pgtorii manage synchronous_standby_names. Without a standby, on lets commits succeed "
        "and suspends automatic failover; strict lets commits wait.")
        .at_reload()
        .ours(),
    row<&settings::synchronous_node_count>("synchronous_node_count", "1",
                                           "Number of standbys that must confirm a commit with "
                                           "synchronous_mode, if that many are available.")
        .range(1, 127)
        .at_reload()
        .ours(),
    row<&settings::synchronize_slots>(
        "synchronize_slots", "on",
        "Keeps copies of the standbys' physical replication slots on the other standbys, so that a "
        "promoted server has the WAL that they need. A copy retains at most max_slot_wal_keep_size "
        "or, if that is not set, the larger of max_wal_size and 1GB. None is created with "
        "follow_primary_command, or unless two slots remain free.")
        .at_reload()
        .ours(),
    row<&settings::synchronize_parameters>(
        "synchronize_parameters", "off",
        "Keeps the PostgreSQL parameters of pgtorii set-parameter at their values on all servers, "
        "by ALTER SYSTEM. Requires that sr_check_user is a superuser.")
        .at_reload()
        .ours(),
    row<&settings::failover_startup_grace>(
        "failover_startup_grace", "30s",
        "Time after startup during which auto_promote does not replace a primary that has not "
        "responded yet. Without a state file, all other servers must also respond.")
        .range(0, 86400)
        .at_reload()
        .ours(),
    slot<&settings::backends, &backend::backend_failover_priority>(
        "backend_failover_priority", "1",
        "Among standbys with the same WAL, a failover promotes the one with the highest priority; "
        "0 means that this node is never promoted automatically.")
        .range(0, 1000000)
        .ours(),
    row<&settings::restart_command>(
        "restart_command", "",
        "Shell command that restarts node %d; takes the failover placeholders. If it is set, a "
        "switchover restarts the old primary as a standby of the new one.")
        .command()
        .at_reload()
        .ours(),
    row<&settings::fence_command>(
        "fence_command", "",
        "Shell command that fences a failed primary, so that it accepts no more writes; takes the "
        "failover placeholders. No standby is promoted until it exits with status 0.")
        .command()
        .at_reload()
        .ours(),
    row<&settings::failover_hold_timeout>(
        "failover_hold_timeout", "30s",
        "Maximum time that a client waits for a primary, while "
        "there is none or a switchover is in progress. Clients fail at once when a blocked "
        "failover, a rejected primary or a lost quorum has lasted for 5 seconds, or when pgtorii "
        "has had no standby to promote for this long.")
        .range(1, 3600)
        .at_reload()
        .ours(),
    row<&settings::resolve_commits>(
        "resolve_commits", "off",
        "If the answer to a commit is lost, finds out on the next primary whether the transaction "
        "was committed. Adds a statement and a WAL record to each transaction that writes.")
        .at_reload()
        .ours(),
};

constexpr parameter online_recovery_rows[] = {
    row<&settings::client_idle_limit_in_recovery>(
        "client_idle_limit_in_recovery", "0",
        "Disconnects a client that has been idle this long while a switchover or a graceful "
        "detach waits for it; -1 disconnects it at once and 0 disables it.")
        .in_session()
        .range(-1, int_max),
    row<&settings::recovery_1st_stage_command>(
        "recovery_1st_stage_command", "",
        "Script file name, inside the data directory of the main or primary node, run for the "
        "first recovery stage. Its arguments are the primary's data directory, the target's host "
        "and data directory, the primary's port, the target's node ID and port, and the primary's "
        "host.")
        .command()
        .at_reload(),
    row<&settings::recovery_2nd_stage_command>(
        "recovery_2nd_stage_command", "",
        "Script file name, inside the data directory of the main node, run for the second recovery "
        "stage (replicating modes only).")
        .command()
        .at_reload()
        .without_effect(
            "only native replication has a second recovery stage: use streaming_replication"),
    row<&settings::recovery_database>("recovery_database", "postgres",
                                      "Database in which the pgpool_recovery functions are called; "
                                      "an empty string means postgres.")
        .at_reload()
        .from("4.7"),
    row<&settings::recovery_password>("recovery_password", "",
                                      "Password for recovery_user (plain, TEXT-, AES- or "
                                      "md5-prefixed); empty means look it up in pool_passwd.")
        .at_reload()
        .password(),
    row<&settings::recovery_timeout>(
        "recovery_timeout", "90s",
        "How long online recovery waits for the recovered node to start, and how long a switchover "
        "or a graceful detach waits for sessions.")
        .at_reload(),
    row<&settings::recovery_user>(
        "recovery_user", "", "Superuser for online recovery connections; empty means postgres.")
        .at_reload(),
};

constexpr section availability_sections[] = {
    {"health check", health_check_rows},
    {"failover", failover_rows},
    {"online recovery", online_recovery_rows},
};

}  // namespace

std::span<const section> availability_parameters()
{
    return availability_sections;
}

}  // namespace pgtorii::config
