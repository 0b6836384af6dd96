#pragma once

#include "core/runtime/net/control_connection.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/sql_client.hpp"
#include "ha/view/cluster_view.hpp"

#include <string>

namespace pgtorii::core {

/// A connection of the control thread for queries about users. Its owner may close it while a
/// coroutine waits for it, so that coroutine must share the ownership.
class lookup_connection {
public:
    lookup_connection(runtime::executor home, ha::check_login login, ha::node_view node);

    // These return false if the connection has failed, and failure() has the reason.
    runtime::awaitable<bool> connect(runtime::tls_context_ptr tls);
    /// Completes the login, or the query that was started through client().
    runtime::awaitable<bool> exchange();
    void close();

    ha::sql_client& client() { return client_; }
    int node() const { return node_.id; }
    /// Returns the detail of a log message.
    const std::string& failure() const { return failure_; }
    /// Returns true if the user, its password or the database has made the login fail.
    bool is_rejected() const;
    /// Returns false if the server is down or replaced, or waits for its connections to close.
    bool may_stay(const ha::cluster_view& view) const;

private:
    static constexpr clock::duration answer_limit = std::chrono::seconds(5);

    const ha::node_view node_;
    const std::shared_ptr<runtime::control_connection> connection_;
    ha::sql_client client_;
    runtime::tls_context_ptr tls_;
    bool has_begun_login_ = false;
    std::string failure_;
};

}  // namespace pgtorii::core
