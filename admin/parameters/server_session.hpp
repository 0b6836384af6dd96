#pragma once

#include "admin/parameters/parameter_rules.hpp"
#include "ha/client/sql_connection_io.hpp"

#include <memory>
#include <stdexcept>
#include <string>

namespace pgtorii::admin::parameters {

struct parameter_error : std::runtime_error {
    explicit parameter_error(const std::string& message, std::string advice = {})
        : std::runtime_error(message),
          hint(std::move(advice))
    {
    }
    std::string hint;
};

struct server_state {
    std::string system_identifier;
    std::string start_time;
    bool is_standby = false;
    std::uint64_t lsn = 0;      ///< Flushed on a primary, replayed on a standby.
    value_map running;          ///< Only the standby limits.
    value_map stored;           ///< The contents of postgresql.auto.conf.
    value_map pending_restart;  ///< The running values that a restart would change.
};

/// A session of sr_check_user that reads and changes the parameters of one server. All functions
/// throw parameter_error.
class server_session {
public:
    server_session(runtime::executor home, ha::node_config node, runtime::tls_context_ptr tls);

    int id() const { return node_.id; }
    /// Returns the first column of the last row.
    runtime::awaitable<std::string> ask(std::string sql,
                                        std::chrono::seconds limit = std::chrono::seconds{10});
    /// Runs a query whose columns are a name and a value.
    runtime::awaitable<value_map> ask_pairs(std::string sql);
    runtime::awaitable<server_state> read_state();
    /// Runs ALTER SYSTEM, without a reload.
    runtime::awaitable<> store(change_map changes);
    /// Returns when this session has reloaded the configuration.
    runtime::awaitable<> reload();
    /// Writes the result of a query to a file in the data directory.
    runtime::awaitable<> write_file(std::string name, std::string query);
    /// Takes the lock that lets one process at a time change parameters. It is taken on the
    /// primary, and lasts as long as the session. Returns false if another session has it.
    runtime::awaitable<bool> try_lock();
    /// The next function logs in again.
    void disconnect() { connection_.reset(); }
    runtime::awaitable<> sleep(std::chrono::milliseconds length);

private:
    runtime::executor home_;
    ha::node_config node_;
    runtime::tls_context_ptr tls_;
    std::unique_ptr<ha::sql_connection> connection_;
};

}  // namespace pgtorii::admin::parameters
