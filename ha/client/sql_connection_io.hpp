#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/client/server_talk.hpp"
#include "ha/view/cluster_config.hpp"

#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// The protocol state machine for internal queries that return at most one row of text.
class single_row_query final : public server_talk {
public:
    explicit single_row_query(check_login login) : server_talk(std::move(login)) {}

    void ask(std::string_view sql)
    {
        row_.clear();
        begin_question().query(sql);
    }
    /// Returns the last row of the last result, or no columns if it had none. NULL is an empty
    /// string.
    const std::vector<std::string>& row() const { return row_; }

private:
    error_code on_row(std::span<const std::byte> body) override;
    void on_refusal() override { row_.clear(); }

    std::vector<std::string> row_;
};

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
    /// Runs a query and returns its first column; empty if there is no row or on an error: see
    /// cause().
    runtime::awaitable<std::string> ask(std::string sql);
    const std::vector<std::string>& row() const { return query_.row(); }
    /// Returns the error of the last query, or an empty string.
    const std::string& cause() const { return cause_; }
    /// Returns true if the connection has failed. Every further query then fails in the same way.
    bool is_broken() const { return failure_.failed(); }
    /// Gives an idle connection a new time limit.
    void renew(std::chrono::milliseconds limit) { connection_->set_deadline(clock::now() + limit); }

private:
    runtime::awaitable<error_code> log_in();

    runtime::executor home_;
    node_config node_;
    runtime::tls_context_ptr tls_;
    clock::time_point deadline_;
    std::shared_ptr<runtime::control_connection> connection_;
    single_row_query query_;
    bool has_tried_login_ = false;
    error_code failure_;
    std::string cause_;
    std::string preamble_;
};

}  // namespace pgtorii::ha
