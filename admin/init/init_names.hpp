#pragma once

#include "admin/init/init_survey.hpp"

#include <string>
#include <string_view>
#include <vector>

/// `pgtorii init`: host names and node names.
namespace pgtorii::admin::init {

/// Whether a host name resolves to this numeric address, and to no other of its family. Blocks.
bool resolves_only_to(const std::string& name, const std::string& numeric);

/// Returns the host names that resolve to a numeric address, according to a reverse lookup. The
/// name without its domain comes first if `example` has no domain either. Blocks.
std::vector<std::string> host_names_of(const std::string& numeric, std::string_view example);

/// Whether the primary's synchronous_standby_names contains the server's current name.
bool is_listed_as_synchronous(const survey& cluster, const found_server& server);

/// Replaces each default application_name of PostgreSQL or Debian with the first label of the
/// server's host name.
survey with_host_based_names(survey cluster);

/// Returns a unique backend_application_name for each server. A server keeps its current name if no
/// other server uses it.
std::vector<std::string> node_names_of(const survey& cluster);

}  // namespace pgtorii::admin::init
