#pragma once

#include <optional>
#include <span>

namespace pgtorii::admin {

/// Runs the Pgpool-II program that argv[0] names (pcp_node_info, pg_md5, ...), and returns its exit
/// code. Returns nullopt for any other name. `arguments` are those of main().
std::optional<int> run_program_by_name(std::span<const char* const> arguments);

}  // namespace pgtorii::admin
