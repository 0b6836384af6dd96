#include "ha/monitor/standing_connection_io.hpp"

#include "ha/view/error.hpp"

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace pgtorii::ha {
namespace {

/// The next probe waits for a query.
constexpr std::chrono::milliseconds answer_limit{500};
constexpr std::chrono::seconds shared_probe_limit{1};
/// A session also depends on what no query shows, such as an LDAP server.
constexpr std::chrono::minutes login_lifetime{1};

/// The format is that of server_facts::start_time.
constexpr const char* start_time_query =
    "SELECT EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time())";

/// The result changes with the role, the database and their defaults, at a reload (pg_hba.conf),
/// and at a promotion. Only a superuser can see that a password has changed.
constexpr const char* login_state_query =
    "SET LOCAL search_path = pg_catalog;"
    " SELECT concat_ws(' ', r.xmin, r.rolvaliduntil < now(), d.xmin, pg_conf_load_time(),"
    " pg_is_in_recovery(), ARRAY(SELECT xmin FROM pg_auth_members WHERE member = r.oid),"
    " ARRAY(SELECT xmin FROM pg_db_role_setting WHERE setrole IN (0, r.oid)"
    " AND setdatabase IN (0, d.oid))) FROM pg_authid r, pg_database d"
    " WHERE r.rolname = session_user AND d.datname = current_database()";

/// Two sessions with the same result give the same answers to a probe. It covers the server's
/// identity, a reload, and what a probe reads of the defaults of the role and the database.
constexpr const char* session_state_query =
    "SELECT pg_catalog.concat_ws(' ', pg_catalog.pg_postmaster_start_time(),"
    " pg_catalog.pg_conf_load_time(), current_user, pg_catalog.current_setting('is_superuser'),"
    " pg_catalog.current_setting('default_transaction_read_only'),"
    " pg_catalog.current_setting('default_transaction_isolation'),"
    " pg_catalog.current_setting('synchronous_commit'),"
    " pg_catalog.current_setting('statement_timeout'),"
    " pg_catalog.current_setting('pgtorii.fenced', true))";

bool is_single(const result<std::vector<std::string>>& values, const std::string& expected)
{
    return values && values->size() == 1 && values->front() == expected;
}

}  // namespace

void standing_connection::close()
{
    watcher_.reset();
    if (const auto open = std::exchange(connection_, nullptr)) disconnect(*open);
}

void standing_connection::prepare_for_login(const node_config& node, runtime::tls_context_ptr tls)
{
    close();
    node_ = node;
    tls_ = std::move(tls);
    logged_in_at_ = clock::now();
    login_state_.reset();
}

void standing_connection::keep(const probe_outcome& outcome)
{
    close();
    connection_ = outcome.connection;
    probe_ = outcome.probe;
    is_superuser_ = outcome.seen.facts.is_superuser.value_or(false);
    if (connection_) watch();
}

void standing_connection::watch()
{
    watcher_ = std::make_shared<standing_connection*>(this);
    connection_->stream.async_wait(runtime::control_connection::socket::wait_read,
                                   [weak = std::weak_ptr(watcher_)](error_code failure) {
                                       const auto self = weak.lock();
                                       if (!self ||
                                           failure == boost::asio::error::operation_aborted)
                                           return;
                                       (*self)->close();
                                       (*self)->on_lost_();
                                   });
}

runtime::awaitable<result<std::vector<std::string>>>
standing_connection::ask(std::string sql, clock::time_point deadline)
{
    watcher_.reset();
    const auto used = connection_;  // close() may be called meanwhile
    deadline = std::min(deadline, clock::now() + answer_limit);
    auto values = co_await query_values(*used, probe_->client(), sql, deadline);
    if (!connection_) co_return error_code{errc::connection_lost};
    if (values || (values.error() == errc::server_refused && !probe_->client().failure()))
        watch();
    else
        close();
    co_return values;
}

runtime::awaitable<probe_outcome> standing_connection::repeat_probe(unsigned skipped,
                                                                    clock::time_point deadline)
{
    watcher_.reset();
    probe_outcome last{
        .seen = {}, .connection = std::exchange(connection_, nullptr), .probe = probe_};
    co_return co_await probe_again(std::move(last), skipped, deadline);
}

bool standing_connection::is_reusable(const node_config& node,
                                      const runtime::tls_context_ptr& tls) const
{
    const auto now = clock::now();
    return is_open() && node_ == node && tls_ == tls && now >= reusable_from_ &&
           now < logged_in_at_ + login_lifetime;
}

bool standing_connection::can_follow_check(const node_config& node,
                                           const runtime::tls_context_ptr& tls) const
{
    if (!is_open()) return false;
    if (node.login == node.health_login) return true;
    return login_state_ && !login_state_->empty() && is_reusable(node, tls);
}

runtime::awaitable<probe_outcome> standing_connection::probe_after(probe_outcome check,
                                                                   const node_config& node,
                                                                   runtime::tls_context_ptr tls,
                                                                   unsigned skipped)
{
    const auto deadline = clock::now() + shared_probe_limit;
    const auto checked = check.seen;
    probe_outcome outcome;
    if (node.login == node.health_login)
        outcome = co_await probe_after_same_login(std::move(check), node, tls, skipped, deadline);
    else
        outcome = co_await probe_after_other_login(std::move(check), skipped, deadline);
    if (!outcome.connection) co_return outcome;
    outcome.seen.addresses = checked.addresses;
    outcome.seen.facts.certificate = checked.facts.certificate;
    co_return outcome;
}

/// Prefers this connection, because a probe costs a new backend, whose catalog caches are empty,
/// several times as much. The health check has proved that the login still works.
runtime::awaitable<probe_outcome>
standing_connection::probe_after_same_login(probe_outcome check, const node_config& node,
                                            runtime::tls_context_ptr tls, unsigned skipped,
                                            clock::time_point deadline)
{
    if (is_reusable(node, tls)) {
        const auto state = co_await ask_check(check, session_state_query, deadline);
        if (!state && (state.error() != errc::server_refused || check.probe->client().failure())) {
            disconnect(*check.connection);
            co_return probe_outcome{};
        }
        if (state && state->size() == 1 && is_open()) {
            const auto own_state = co_await ask(session_state_query, deadline);
            if (is_single(own_state, state->front())) {
                disconnect(*check.connection);
                co_return co_await repeat_probe(skipped, deadline);
            }
        }
    }
    prepare_for_login(node, std::move(tls));
    co_return co_await probe_again(std::move(check), skipped, deadline);
}

runtime::awaitable<probe_outcome>
standing_connection::probe_after_other_login(probe_outcome check, unsigned skipped,
                                             clock::time_point deadline)
{
    const auto start_time = co_await ask_check(check, start_time_query, deadline);
    disconnect(*check.connection);
    if (!start_time || !is_open()) co_return probe_outcome{};
    auto outcome = co_await repeat_probe(skipped, deadline);
    if (!outcome.connection) co_return outcome;
    // Read this after the probe: a change must not come between the two unnoticed.
    const auto login_state = co_await query_values(*outcome.connection, outcome.probe->client(),
                                                   login_state_query, deadline);
    if (is_single(start_time, outcome.seen.facts.start_time) &&
        is_single(login_state, login_state_.value_or("")))
        co_return outcome;
    disconnect(*outcome.connection);
    co_return probe_outcome{};
}

/// Runs a query on the connection of a health check.
runtime::awaitable<result<std::vector<std::string>>>
standing_connection::ask_check(const probe_outcome& check, std::string_view sql,
                               clock::time_point deadline)
{
    auto values = co_await query_values(*check.connection, check.probe->client(), sql, deadline);
    if (!values && values.error() == errc::server_refused)
        reusable_from_ = clock::now() + login_lifetime;  // do not fill the server's log
    co_return values;
}

bool standing_connection::needs_login_state(const node_config& node) const
{
    return is_open() && is_superuser_ && !login_state_ && node.health_period.count() > 0 &&
           node.login != node.health_login;
}

runtime::awaitable<error_code> standing_connection::read_login_state()
{
    const auto values = co_await ask(login_state_query);
    login_state_ = values && values->size() == 1 ? values->front() : std::string{};
    co_return values ? error_code{} : values.error();
}

}  // namespace pgtorii::ha
