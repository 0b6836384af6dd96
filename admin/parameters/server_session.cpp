#include "admin/parameters/server_session.hpp"

#include "core/base/sql_text.hpp"
#include "ha/orders/sql_action_io.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::admin::parameters {
namespace {

using runtime::awaitable;

/// The parameters that are being changed must not end this session, nor its statements.
constexpr const char* session_setup =
    "SET search_path = pg_catalog; SET statement_timeout = 0; SET lock_timeout = 0;"
    " SELECT set_config(name, '0', false) FROM pg_settings"
    " WHERE name IN ('idle_session_timeout', 'transaction_timeout');"
    " SELECT current_setting('is_superuser')";

constexpr const char* identity_query =
    "SELECT v.* FROM pg_is_in_recovery() r, LATERAL (VALUES"
    " ('system', (SELECT system_identifier::text FROM pg_control_system())),"
    " ('start', extract(epoch FROM pg_postmaster_start_time())::text), ('standby', r::text),"
    " ('lsn', CASE WHEN r THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() "
    "END::text)) v";

constexpr const char* stored_query =
    "SELECT lower(name), setting FROM pg_file_settings"
    " WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name <> 'primary_conninfo' ORDER BY seqno";

constexpr const char* load_time_query = "SELECT extract(epoch FROM pg_conf_load_time())";

}  // namespace

server_session::server_session(runtime::executor home, ha::node_config node,
                               runtime::tls_context_ptr tls)
    : home_(std::move(home)),
      node_(std::move(node)),
      tls_(std::move(tls))
{
    node_.login.application_name = "pgtorii parameters";
}

awaitable<std::string> server_session::ask(std::string sql, std::chrono::seconds limit)
{
    constexpr std::chrono::hours idle_timeout{24};
    const auto error = [this](std::string_view cause) {
        return parameter_error{fmt::format("node {}: {}", id(), cause)};
    };
    if (!connection_) {
        auto opened = std::make_unique<ha::sql_connection>(home_, node_, tls_, limit);
        const auto is_superuser = co_await opened->ask(session_setup);
        if (!opened->cause().empty()) throw error(opened->cause());
        if (is_superuser != "on") throw error("sr_check_user is not a superuser");
        connection_ = std::move(opened);
    }
    connection_->renew(limit);
    auto answer = co_await connection_->ask(std::move(sql));
    if (!connection_->cause().empty()) throw error(connection_->cause());
    connection_->renew(idle_timeout);
    co_return answer;
}

awaitable<value_map> server_session::ask_pairs(std::string sql)
{
    co_await ask(std::move(sql));
    value_map values;
    for (const auto& row : connection_->rows()) values[std::string{row[0].text}] = row[1].text;
    co_return values;
}

awaitable<server_state> server_session::read_state()
{
    if (const auto error = co_await ask(ha::reload_error_query); !error.empty())
        throw parameter_error{
            fmt::format("node {} cannot reload its configuration: {}", id(), error)};
    server_state state;
    auto identity = co_await ask_pairs(identity_query);
    state.system_identifier = identity["system"];
    state.start_time = identity["start"];
    state.is_standby = identity["standby"] == "true";
    state.lsn = ha::lsn_from(identity["lsn"]).value_or(0);
    auto maxima = co_await ask_pairs("SELECT name, setting FROM pg_settings WHERE name ~ '^max_'");
    for (const auto* const name : standby_limits) state.running[name] = maxima[name];
    state.stored = co_await ask_pairs(stored_query);
    state.pending_restart =
        co_await ask_pairs("SELECT lower(name), setting FROM pg_settings WHERE pending_restart");
    co_return state;
}

awaitable<> server_session::store(change_map changes)
{
    for (const auto& [name, value] : changes) co_await ask(alter_statement(name, value));
}

awaitable<> server_session::reload()
{
    constexpr int attempt_count_max = 250;
    const auto before = co_await ask(load_time_query);
    co_await ask("SELECT pg_reload_conf()");
    for (int i = 0; i < attempt_count_max; ++i) {
        const auto after = co_await ask(load_time_query);
        if (after != before) co_return;
        co_await sleep(std::chrono::milliseconds{20});
    }
    throw parameter_error{fmt::format("node {} has not reloaded its configuration", id())};
}

awaitable<> server_session::write_file(std::string name, std::string query)
{
    const auto directory = co_await ask("SHOW data_directory");
    co_await ask(fmt::format("COPY ({}) TO {}", query, quote_literal(directory + "/" + name)));
}

awaitable<bool> server_session::try_lock()
{
    // The first key is "tori", as for ha::guarded_setting.
    const auto answer = co_await ask("SELECT pg_try_advisory_lock(1953460841, 100)");
    co_return answer == "t";
}

awaitable<> server_session::sleep(std::chrono::milliseconds length)
{
    runtime::timer pause{home_, length};
    static_cast<void>(co_await pause.async_wait(runtime::tuple_token));
}

}  // namespace pgtorii::admin::parameters
