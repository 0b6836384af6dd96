#pragma once

#include "admin/rejoin/primary_server.hpp"
#include "admin/rejoin/proxy_report.hpp"

#include <iosfwd>

namespace pgtorii::admin::rejoin {

/// Finds the settings with which the server can stream, by asking the other servers. Changes
/// nothing. All functions throw `failure`.
class standby_choice {
public:
    /// Starts from the server's own settings.
    standby_choice(const options& opts, const local_server& server, const primary_server& source,
                   const proxy_report& report);

    const standby_settings& settings() const { return settings_; }
    /// Copies missing settings from the other servers, and verifies that the primary accepts a
    /// replication connection.
    void complete(std::ostream& terminal);

private:
    bool is_slot_taken() const;
    void choose_slot(const std::vector<standby_settings>& others);
    void choose_login(const std::vector<standby_settings>& others);

    const options& opts_;
    const local_server& server_;
    const primary_server& source_;
    const proxy_report& report_;
    const backend* local_backend_;  // this server; null if pgtorii does not list it
    standby_settings settings_;
};

}  // namespace pgtorii::admin::rejoin
