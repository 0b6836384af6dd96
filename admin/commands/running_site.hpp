#pragma once

#include "admin/commands/control_output.hpp"
#include "admin/parameters/server_session.hpp"

#include <boost/json/object.hpp>

#include <filesystem>
#include <iosfwd>
#include <vector>

namespace pgtorii::admin::control {

/// The running pgtorii and its servers, for a command of several steps. It reaches the former
/// through the control socket, and logs in to the latter as sr_check_user. The functions throw
/// parameter_error and control_failure.
class running_site {
public:
    running_site(runtime::executor home, std::filesystem::path config_file, std::ostream& terminal);

    const config::settings& settings() const { return settings_; }
    bool has_supervisors() const { return !settings_.pcp_rejoin_user.empty(); }
    /// Returns the response of /api/servers.
    json::value servers() const { return get("/api/servers"); }
    int primary() const;
    /// Returns the standbys that sessions can use.
    std::vector<int> standbys() const;
    std::string label(int node) const;
    parameters::server_session connect(int node) const;
    /// Returns a session on the primary that holds the lock for changing parameters.
    runtime::awaitable<parameters::server_session> lock_primary() const;

    json::value post(std::string_view path, const json::object& body = {}) const;
    /// Prints a line of progress.
    void tell(std::string_view line) const;
    /// Returns an empty string if there is none.
    std::string first_problem() const;
    void require_no_problems() const;
    /// Waits until the node serves, and no failover is waiting for it any more.
    void await_primary(int node) const;
    /// Waits until the node serves, all problems are gone, and as many standbys are synchronous as
    /// in `before`, an earlier result of servers().
    void await_recovery(int node, const json::value& before) const;

private:
    json::value get(std::string_view path) const;

    runtime::executor home_;
    std::filesystem::path config_file_;
    std::ostream& terminal_;
    config::settings settings_;
    ha::cluster_config cluster_;
    runtime::tls_context_ptr tls_;
};

}  // namespace pgtorii::admin::control
