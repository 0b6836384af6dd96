#pragma once

#include "admin/init/init_plan.hpp"

#include <string>
#include <string_view>

/// `pgtorii init`: the texts of pgpool.conf and pool_hba.conf. No I/O.
namespace pgtorii::admin::init {

/// With --hosts, each host gets copies of the servers' CA and CRL files under these names.
inline constexpr const char* copied_ca_name = "servers-ca.crt";
inline constexpr const char* copied_crl_name = "servers-ca.crl";

/// Returns the sslmode for connections to the servers.
std::string server_ssl_mode(const plan& setup);

/// Returns the text of pgpool.conf. `interface` and `watchdog_key` are used only with --hosts.
/// Throws `failure`.
std::string conf_text(const plan& setup, std::string_view interface, std::string_view watchdog_key);
std::string hba_text(const plan& setup);

}  // namespace pgtorii::admin::init
