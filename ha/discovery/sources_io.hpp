#pragma once

#include "core/runtime/control/background_job.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/discovery/server_list_query.hpp"
#include "ha/patroni/patroni_io.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

/// The sources of backend_discovery. Each belongs to the control thread, takes one request at a
/// time, and answers within a few seconds.
namespace pgtorii::ha {

/// Lists all addresses of a host name.
class dns_source {
public:
    explicit dns_source(runtime::executor home) : home_(home) {}

    runtime::awaitable<discovery_answer> ask(std::string hostname, int port);

private:
    runtime::executor home_;
    std::string hostname_;
    // The running DNS lookup. If it hangs, the next ask() waits for it again instead of using
    // another thread.
    std::optional<runtime::background_job<result<std::vector<socket_address>>>> lookup_;
};

/// Lists the rows of a query.
class query_source {
public:
    explicit query_source(runtime::executor home) : home_(home) {}

    /// Keeps its connection, and ignores `server` and `tls`, until close() or a failure.
    runtime::awaitable<discovery_answer> ask(node_config server, runtime::tls_context_ptr tls,
                                             std::string sql, int default_port);
    /// Must not be called during ask().
    void close();
    /// Closes the connection if it is in this database; during ask(), at its end.
    void leave(std::string_view database);

private:
    runtime::awaitable<error_code> open(const node_config& server, runtime::tls_context_ptr tls);

    runtime::executor home_;
    std::optional<address_source> resolver_;
    std::shared_ptr<runtime::control_connection> connection_;
    std::optional<sql_client> client_;
    std::string database_;
    bool is_asking_ = false;
    bool must_leave_ = false;
};

/// Lists Patroni's members, the leader first. patroni_member::node refers to `nodes`.
discovery_answer list_members(const patroni_answer& answer, const std::vector<node_config>& nodes);

}  // namespace pgtorii::ha
