#pragma once

#include "admin/parameters/parameter_rules.hpp"
#include "admin/rejoin/rejoin_options.hpp"

#include <map>
#include <string>
#include <vector>

/// The replication settings that the server gets. No I/O.
namespace pgtorii::admin::rejoin {

/// The settings that a rejoin clears. A primary ignores them, but as a standby the server would
/// stop replay or promote itself.
inline constexpr const char* recovery_targets[] = {"recovery_target", "recovery_target_lsn",
                                                   "recovery_target_name", "recovery_target_time",
                                                   "recovery_target_xid"};

using parameters::standby_limits;

/// A backend, as pgtorii reports it.
struct backend {
    init::address address;
    std::string application_name{};
    bool is_up = false;
    bool is_primary = false;
    std::string id{};

    /// Returns the default name of the node's replication slot, which a switchover also uses.
    std::string default_slot() const { return "pgtorii_node" + id; }
};

struct standby_settings {
    ha::conninfo_options conninfo;
    std::string slot;  ///< primary_slot_name

    /// Returns the lines for postgresql.auto.conf, given the server's `current` settings.
    std::map<std::string, std::string> changes(const ha::conninfo_options& current) const;
};

/// Returns the settings for streaming from `primary`. Keeps the `current` settings, except for the
/// address and what `opts` overrides. A server without a primary_conninfo gets `login` and
/// `own_name`. Throws `failure`.
standby_settings make_standby_settings(const ha::conninfo_options& current, const options& opts,
                                       const ha::conninfo_options& login,
                                       const init::address& primary, const std::string& own_name);

/// Classifies the server that primary_conninfo points to. Also returns upstream::none if the
/// `current` settings differ from `wanted` in more than the address.
upstream find_upstream(const ha::conninfo_options& current, const standby_settings& wanted,
                       const std::vector<backend>& backends);

/// Returns the values of primary_conninfo to try: `wanted`, and those of the `others` with the
/// address and application_name of `wanted`. A server without a primary_conninfo tries those of the
/// `others` before the superuser's login.
std::vector<ha::conninfo_options> logins_to_try(const ha::conninfo_options& current,
                                                const options& opts,
                                                const ha::conninfo_options& wanted,
                                                const std::vector<standby_settings>& others);

/// Whether a former primary needs a new replication slot: it has no `slot` although other servers
/// use one, or its `slot` belongs to a standby. `others` begins with the primary.
bool needs_default_slot(const std::string& slot, const std::vector<standby_settings>& others);

/// Throws `failure` if the server's recovery would stop because of the primary's `limits`.
void check_standby_limits(const ha::conninfo_options& current,
                          const std::map<std::string, std::uint64_t>& limits);

/// Marks a primary_conninfo as disabled ("sealed") by `pgtorii rejoin` rather than by a failover.
inline constexpr std::string_view rejoin_seal = "rejoin";
/// Formats a primary_conninfo with an invalid option, which keeps the standby from connecting.
std::string format_sealed(const ha::conninfo_options& conninfo);
/// Parses a primary_conninfo, ignoring the option that disables it (ha::seal_option). Returns
/// nullopt if it is malformed.
std::optional<ha::conninfo_options> read_unsealed(std::string_view conninfo);
/// Returns true if primary_conninfo must be disabled (see seal_standby()) before any step can fail.
bool needs_seal(const local_facts& local, const plan& chosen, const ha::conninfo_options& current,
                const std::vector<backend>& backends);

std::string format_conninfo(const ha::conninfo_options& conninfo);

}  // namespace pgtorii::admin::rejoin
