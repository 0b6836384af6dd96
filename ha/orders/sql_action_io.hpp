#pragma once

#include "core/base/sql_text.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/orders/server_actions_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <utility>

namespace pgtorii::ha {

/// Finds an error in the configuration files that would make a reload fail. After a syntax error,
/// pg_file_settings also omits postgresql.auto.conf. A change that awaits a restart is listed as an
/// error too, but does not keep the others from being applied. These messages are not translated.
inline constexpr const char* reload_error_query =
    "SELECT pg_catalog.concat(error, ' at ', sourcefile, ':', sourceline) FROM "
    "pg_catalog.pg_file_settings WHERE error IS NOT NULL AND (name IS NULL OR error "
    "OPERATOR(pg_catalog.~) '^unrecognized') AND error "
    "OPERATOR(pg_catalog.!~) 'cannot be changed without restarting the server$' LIMIT 1";

/// The settings that pgtorii changes only under an advisory lock.
enum class guarded_setting : std::uint8_t { primary_conninfo, synchronous_standby_names };

/// A sequence of statements on one server, which stops at the first failure.
class sql_action {
public:
    sql_action(const order_target& target, const node_config& node)
        : id_(node.id),
          address_(node.hostname, node.port),
          idle_(target.idle),
          pause_(target.home)
    {
        auto found = idle_ ? std::move((*idle_)[address_]) : idle_connection{};
        is_prepared_ = found.server && clock::now() < found.since + idle_timeout;
        server_ = is_prepared_ ? std::move(found.server)
                               : std::make_unique<sql_connection>(target.home, node, target.tls,
                                                                  action_timeout);
        if (is_prepared_) server_->renew(action_timeout);
    }
    ~sql_action()
    {
        if (idle_ && is_prepared_ && !has_failed())
            (*idle_)[address_] = {std::move(server_), clock::now()};
    }
    sql_action(const sql_action&) = delete;
    sql_action& operator=(const sql_action&) = delete;

    /// Returns the first column of the answer; empty if there is none, or after a failure.
    runtime::awaitable<std::string> ask(std::string sql)
    {
        // The database's search_path is untrusted, and our commits must not wait for a standby.
        if (!std::exchange(is_prepared_, true))
            co_await run("SET search_path = pg_catalog; SET synchronous_commit = local");
        if (has_failed()) co_return std::string{};
        auto answer = co_await server_->ask(std::move(sql));
        failure_ = server_->cause();
        co_return answer;
    }
    runtime::awaitable<void> run(std::string sql)
    {
        static_cast<void>(co_await ask(std::move(sql)));
    }
    /// Returns whether the condition has become true within `limit`.
    runtime::awaitable<bool> wait_for(std::string condition, clock::duration limit)
    {
        using namespace std::chrono_literals;
        const auto begun = clock::now();
        while (!has_failed() && clock::now() < begun + limit) {
            const auto answer = co_await ask("SELECT " + condition);
            if (answer == "t") co_return true;
            pause_.expires_after(
                std::clamp<clock::duration>((clock::now() - begun) / 4, 2ms, 100ms));
            static_cast<void>(co_await pause_.async_wait(runtime::tuple_token));
        }
        co_return false;
    }

    /// Keeps the following statements, which may hold a password, out of the log and statistics.
    runtime::awaitable<void> hide_statements()
    {
        return run("SELECT set_config(name, quiet, false) FROM pg_settings JOIN (VALUES"
                   " ('log_statement', 'none'), ('log_min_duration_statement', '-1'),"
                   " ('log_min_duration_sample', '-1'), ('log_transaction_sample_rate', '0'),"
                   " ('log_min_error_statement', 'panic'), ('log_min_messages', 'panic'),"
                   " ('track_activities', 'off'), ('pg_stat_statements.track', 'none')) q "
                   "(name, quiet) USING (name)");
    }
    runtime::awaitable<void> require_valid_files()
    {
        const auto error = co_await ask(reload_error_query);
        if (!error.empty()) fail("it cannot reload its configuration: " + error);
    }
    /// Takes the advisory lock that guards a setting. Its holder is terminated, so that a late
    /// statement of an earlier action or watchdog leader fails.
    runtime::awaitable<void> lock(guarded_setting setting)
    {
        co_await require_valid_files();
        const auto is_taken = fmt::format(
            "CASE count(pg_terminate_backend(pid)) WHEN 0 THEN pg_try_advisory_lock({0}, {1}) END"
            " FROM pg_locks WHERE (locktype, classid, objid, objsubid) = ('advisory', {0}, {1}, 2)"
            " AND pid <> pg_backend_pid()",
            lock_class, static_cast<int>(setting));
        if (!co_await wait_for(is_taken, lock_timeout))
            fail("an earlier session of pgtorii does not end");
    }
    /// Commits locally, which flushes all earlier WAL, and returns the position; 0 after a failure.
    runtime::awaitable<std::uint64_t> flush_wal(std::string purpose)
    {
        co_await run("SET default_transaction_read_only = off");
        const auto lsn = lsn_from(co_await ask("SELECT pg_logical_emit_message(true, 'pgtorii', " +
                                               quote_literal(purpose) + ")"));
        if (!lsn) fail("it reports no WAL position");
        co_return lsn.value_or(0);
    }
    /// Gives the following statements a new time limit.
    void renew(std::chrono::seconds limit = action_timeout) { server_->renew(limit); }

    void fail(std::string why)
    {
        if (!has_failed()) failure_ = std::move(why);
    }
    bool has_failed() const { return !failure_.empty(); }
    bool is_broken() const { return server_->is_broken(); }
    order_result result() const
    {
        if (!has_failed()) return {.is_done = true};
        return {.is_done = false,
                .cause = fmt::format("node {}: {}", id_, failure_.substr(0, 300))};
    }

private:
    static constexpr std::chrono::seconds action_timeout{10};
    static constexpr std::chrono::seconds lock_timeout{3};
    static constexpr int lock_class = 0x746f7269;  // "tori"
    /// A connection that was idle for longer may have been closed by its server.
    static constexpr std::chrono::seconds idle_timeout{1};

    int id_;
    idle_connections::key_type address_;
    std::shared_ptr<idle_connections> idle_;
    std::unique_ptr<sql_connection> server_;
    runtime::timer pause_;
    /// search_path and synchronous_commit have been set on this connection.
    bool is_prepared_ = false;
    std::string failure_;
};

}  // namespace pgtorii::ha
