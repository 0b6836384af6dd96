#include "admin/rejoin/rejoin_actions.hpp"
#include "admin/rejoin/wal_directory.hpp"

#include <fmt/format.h>

#include <ostream>

namespace pgtorii::admin::rejoin {
namespace {

/// Drops the replication slots of a former primary, as pg_rewind does. On a standby, they would
/// retain WAL forever.
void drop_local_slots(const action_context& context)
{
    const auto slots = context.server.directory() / "pg_replslot";
    for (const auto& each : entries_of(slots)) {
        if (each.extension() == ".tmp") continue;
        // At startup, PostgreSQL removes slot directories whose names end in .tmp.
        const auto dropped = each.string() + ".tmp";
        fs::remove_all(dropped);
        fs::rename(each, dropped);
        context.terminal << fmt::format("Dropped replication slot \"{}\" of the former primary.\n",
                                        each.filename().string());
    }
    flush_path(slots);
}

}  // namespace

void follow_primary(const action_context& context)
{
    const auto& local = context.local;
    context.server.require_stopped();
    if (local.has_wal_past_fork) {
        const auto fork = *find_fork(local.history, context.primary.history);
        directory_change change{context};
        change.save_wal(fork.end);
        wal_directory{context.server.directory(), local.control}.truncate(fork);
        change.finish();
        return;
    }
    if (local.control.state != server_state::in_recovery) drop_local_slots(context);
    configure_standby(context);
}

}  // namespace pgtorii::admin::rejoin
