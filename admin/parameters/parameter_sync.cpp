#include "admin/parameters/parameter_sync.hpp"

#include "admin/parameters/restart_request.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::admin::parameters {

runtime::awaitable<> parameter_sync::read_primary(server_session& primary)
{
    auto state = co_await primary.read_state();
    if (state.is_standby)
        throw parameter_error{fmt::format("node {} is no longer the primary", primary.id())};
    recorded_ = co_await primary.ask_pairs(recorded_query);
    if (state.start_time != primary_.start_time) limits_lsn_ = state.lsn;
    primary_ = std::move(state);
}

runtime::awaitable<sync_result> parameter_sync::update(server_session& server)
{
    const auto state = co_await server.read_state();
    if (state.system_identifier != primary_.system_identifier ||
        (!state.is_standby && state.start_time != primary_.start_time))
        throw parameter_error{fmt::format("node {} is not a standby of the primary", server.id())};
    auto wanted = values_for_primary(recorded_, state.running);
    sync_result result;
    if (state.is_standby) {
        const auto eventual = values_for_standby(recorded_, primary_.running, {});
        wanted = state.lsn >= limits_lsn_
                     ? eventual
                     : values_for_standby(recorded_, primary_.running, state.running);
        result.awaits_replay = wanted != eventual;
    }
    result.changes = changes_between(state.stored, wanted);
    co_await server.store(result.changes);
    if (!result.changes.empty()) co_await server.reload();
    co_await provide_fallback(server);
    co_return result;
}

/// Leaves the running values for the supervisor, in case the next start fails. The limits are left
/// out, because those of a standby must follow the primary's.
runtime::awaitable<> parameter_sync::provide_fallback(server_session& server) const
{
    const auto state = co_await server.read_state();
    change_map undo;
    for (const auto& [name, value] : state.pending_restart) {
        if (recorded_.contains(name) && !is_standby_limit(name)) undo[name] = value;
    }
    const auto has_file = co_await server.ask(
        fmt::format("SELECT (pg_stat_file('{}', true)).size > 0", undo_file_name));
    if (!undo.empty() || has_file == "t")
        co_await server.write_file(undo_file_name, undo_query(undo));
}

}  // namespace pgtorii::admin::parameters
