#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/client/sql_client.hpp"
#include "ha/view/cluster_config.hpp"

#include <chrono>
#include <memory>
#include <span>
#include <string>

namespace pgtorii::ha {

/// An internal connection that runs SQL on one server, mainly for failover. Control thread only.
class sql_connection {
public:
    /// `limit` is the total time for connecting and for all queries.
    sql_connection(runtime::executor home, node_config node, runtime::tls_context_ptr tls,
                   std::chrono::milliseconds limit);
    ~sql_connection();
    sql_connection(const sql_connection&) = delete;
    sql_connection& operator=(const sql_connection&) = delete;

    /// Sets the bytes with which the connection begins. Call it before ask().
    void set_preamble(std::string_view bytes) { preamble_ = bytes; }
    /// Runs a query, and returns the first column of row(). See cause() for an error.
    runtime::awaitable<std::string> ask(std::string sql);
    /// Returns the last row of the last query. It has no columns after an error.
    const sql_row& row() const { return reply().last_row(); }
    /// Returns the rows of the last result of the last query, or none after an error.
    std::span<const sql_row> rows() const { return reply().rows(); }
    /// Returns the error of the last query, or an empty string.
    const std::string& cause() const { return cause_; }
    /// Returns true if the connection has failed. Every further query then fails in the same way.
    bool is_broken() const { return failure_.failed(); }
    /// Gives an idle connection a new time limit.
    void renew(std::chrono::milliseconds limit) { connection_->set_deadline(clock::now() + limit); }

private:
    runtime::awaitable<error_code> log_in();
    const sql_reply& reply() const;

    runtime::executor home_;
    node_config node_;
    runtime::tls_context_ptr tls_;
    clock::time_point deadline_;
    std::shared_ptr<runtime::control_connection> connection_;
    sql_client client_;
    bool has_tried_login_ = false;
    error_code failure_;
    std::string cause_;
    std::string preamble_;
};

}  // namespace pgtorii::ha
