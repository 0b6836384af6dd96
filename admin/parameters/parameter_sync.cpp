#include "admin/parameters/parameter_sync.hpp"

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
    co_return result;
}

}  // namespace pgtorii::admin::parameters
