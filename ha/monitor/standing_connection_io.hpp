#pragma once

#include "core/base/clock.hpp"
#include "core/base/result.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/view/cluster_config.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// The connection of the last replication check of one server, which stays open until the next
/// one. Control thread only; one task at a time may await its functions.
///
/// Invariant: a probe without a login of its own returns either an answer or nothing. Only a login
/// counts as evidence against a server.
class standing_connection {
public:
    /// `on_lost` is called if the server closes the connection while it is idle.
    explicit standing_connection(std::function<void()> on_lost) : on_lost_(std::move(on_lost)) {}
    standing_connection(const standing_connection&) = delete;
    standing_connection& operator=(const standing_connection&) = delete;

    bool is_open() const { return connection_ != nullptr; }
    void close();
    /// Closes the connection, and notes how the next one logs in.
    void prepare_for_login(const node_config& node, runtime::tls_context_ptr tls);
    /// Takes the connection of a probe, if that has one.
    void keep(const probe_outcome& outcome);

    /// Runs a query with one column. The connection stays open
    /// after an error only if the server has rejected the query.
    runtime::awaitable<result<std::vector<std::string>>>
    ask(std::string sql, clock::time_point deadline = clock::time_point::max());

    /// Repeats the last probe. The connection must be open, and passes to the outcome.
    runtime::awaitable<probe_outcome> repeat_probe(unsigned skipped, clock::time_point deadline);

    /// Returns true if probe_after() can do without a login.
    bool can_follow_check(const node_config& node, const runtime::tls_context_ptr& tls) const;
    /// Probes the server that a health check has just reached. This connection is used again if it
    /// leads to the same server, and a new login would give the same session. Otherwise the
    /// connection of `check` replaces it if both checks log in alike.
    runtime::awaitable<probe_outcome> probe_after(probe_outcome check, const node_config& node,
                                                  runtime::tls_context_ptr tls, unsigned skipped);

    /// Returns true if can_follow_check() is false for lack of read_login_state().
    bool needs_login_state(const node_config& node) const;
    runtime::awaitable<error_code> read_login_state();

private:
    void watch();
    bool is_reusable(const node_config& node, const runtime::tls_context_ptr& tls) const;
    runtime::awaitable<probe_outcome> probe_after_same_login(probe_outcome check,
                                                             const node_config& node,
                                                             runtime::tls_context_ptr tls,
                                                             unsigned skipped,
                                                             clock::time_point deadline);
    runtime::awaitable<probe_outcome> probe_after_other_login(probe_outcome check, unsigned skipped,
                                                              clock::time_point deadline);
    runtime::awaitable<result<std::vector<std::string>>>
    ask_check(const probe_outcome& check, std::string_view sql, clock::time_point deadline);

    std::function<void()> on_lost_;
    std::shared_ptr<runtime::control_connection> connection_;
    std::shared_ptr<probe> probe_;
    std::shared_ptr<standing_connection*> watcher_;  // null unless the connection is idle
    node_config node_;                               // at the login
    runtime::tls_context_ptr tls_;
    clock::time_point logged_in_at_{};
    bool is_superuser_ = false;
    std::optional<std::string> login_state_;  // empty if the server does not report it
    clock::time_point reusable_from_{};       // later if the health check's user cannot query
};

}  // namespace pgtorii::ha
