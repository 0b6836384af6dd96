#include "core/catalog/defaults_check.hpp"

namespace pgtorii::core {

runtime::task<> check_pool_defaults(internal_connection& connection, link_pool& links,
                                    std::shared_ptr<pool> target, int primary)
{
    using kind = internal_connection::error::kind;
    auto& history = target->family->history;
    auto failure = co_await connection.open_with_retry(target, primary);
    const auto known = history.at(primary);
    bool is_confirmed = !failure && !known.defaults;  // the defaults cannot be read
    if (!failure && known.defaults) {
        login_query query{known.method, false};
        const auto take_row = [&query](std::uint32_t, std::span<const std::byte> body) {
            return query.take_row(body);
        };
        connection.query(query.sql_for(target->user), 1);
        failure = co_await connection.exchange(take_row);
        // Also compare with the pool's own defaults: the recorded ones may date from when this
        // server was a standby.
        is_confirmed = !failure && history.confirm(primary, query.answer()) &&
                       known.defaults->id() == target->defaults_id;
    }
    connection.release();
    // If the pool's defaults may have changed, send its next login to a server. Not if the server
    // is unreachable, because that login would fail too.
    if (!is_confirmed && (!failure || failure->what != kind::no_server))
        links.require_login(target);
    history.end_check();
}

}  // namespace pgtorii::core
