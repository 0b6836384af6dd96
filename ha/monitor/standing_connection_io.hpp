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
    void prepare_for_login(const check_login& login, runtime::tls_context_ptr tls);
    /// Takes the connection of a probe, if that has one.
    void keep(const probe_outcome& outcome);

    /// Runs a query with one column. The connection stays open
    /// after an error only if the server has rejected the query.
    runtime::awaitable<result<std::vector<std::string>>> ask(std::string sql);

    /// Repeats the last probe. The connection must be open, and passes to the outcome.
    runtime::awaitable<probe_outcome> repeat_probe(unsigned skipped, clock::time_point deadline);

    /// Returns true if probe_after() can do without a login.
    bool can_follow_check(const node_config& node, const runtime::tls_context_ptr& tls) const;
    /// Probes the server that a health check has just reached. If both checks log in alike, the
    /// connection of `check` replaces this one. Otherwise this one is used again, if it leads to
    /// the same server and nothing has changed that its login depends on.
    runtime::awaitable<probe_outcome> probe_after(probe_outcome check, const node_config& node,
                                                  runtime::tls_context_ptr tls, unsigned skipped);

    /// Returns true if can_follow_check() is false for lack of read_login_state().
    bool needs_login_state(const node_config& node) const;
    runtime::awaitable<error_code> read_login_state();

private:
    void watch();

    std::function<void()> on_lost_;
    std::shared_ptr<runtime::control_connection> connection_;
    std::shared_ptr<probe> talk_;
    std::shared_ptr<standing_connection*> watcher_;  // null unless the connection is idle
    check_login login_;
    runtime::tls_context_ptr tls_;
    clock::time_point logged_in_at_{};
    bool is_superuser_ = false;
    std::optional<std::string> login_state_;  // empty if the server does not report it
    clock::time_point reusable_from_{};       // later if the health check's user cannot query
};

}  // namespace pgtorii::ha
