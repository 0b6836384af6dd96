#pragma once

#include "admin/init/init_plan.hpp"

#include <string>
#include <vector>

/// `pgtorii init`: the SQL that prepares the servers. No I/O.
namespace pgtorii::admin::init {

/// The passwords of the new roles as SCRAM verifiers, so that neither the terminal nor the server's
/// log gets a password.
struct role_verifiers {
    std::string monitor;
    std::string failover;
    std::string rejoin;
};

/// Returns the transaction that creates the roles on the primary. Throws `failure`.
std::string setup_sql(const plan& setup, const role_verifiers& verifiers);

/// Returns queries that generate the ALTER SYSTEM commands that failover needs on one server, and
/// the reload. A query returns no row if the setting is sufficient.
std::vector<std::string> setting_queries(const plan& setup, std::size_t node);

/// Returns the name of the psql script that contains a node's setting_queries().
std::string settings_file_name(std::size_t node);

}  // namespace pgtorii::admin::init
