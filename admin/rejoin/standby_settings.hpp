#pragma once

#include "admin/rejoin/rejoin_options.hpp"

#include <map>
#include <string>
#include <vector>

/// The replication settings that the server gets. No I/O.
namespace pgtorii::admin::rejoin {

/// A primary ignores these. As a standby it would stop its replay, or promote itself.
inline constexpr const char* recovery_targets[] = {"recovery_target", "recovery_target_lsn",
                                                   "recovery_target_name", "recovery_target_time",
                                                   "recovery_target_xid"};

/// A backend, as pgtorii reports it.
struct backend {
    init::address address;
    std::string application_name{};
    bool is_up = false;
    bool is_primary = false;
    std::string id{};
};

struct standby_settings {
    ha::conninfo_options conninfo;
    std::string slot;

    /// Returns the lines for postgresql.auto.conf, given the server's `current` settings.
    std::map<std::string, std::string> changes(const ha::conninfo_options& current) const;
};

/// Keeps the `current` settings, except for the address and what `asked` overrides. A server
/// without a primary_conninfo gets `login` and `own_name`. Throws failure.
standby_settings make_standby_settings(const ha::conninfo_options& current, const options& asked,
                                       const ha::conninfo_options& login,
                                       const init::address& primary, const std::string& own_name);

/// Returns upstream::none also if the `current` settings differ from `wanted` in another way.
upstream find_upstream(const ha::conninfo_options& current, const standby_settings& wanted,
                       const std::vector<backend>& backends);

std::string format_conninfo(const ha::conninfo_options& conninfo);

}  // namespace pgtorii::admin::rejoin
