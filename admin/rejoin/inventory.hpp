#pragma once

#include "admin/rejoin/action_context.hpp"

#include <vector>

/// Finds what pg_rewind or a base backup would delete besides the cluster's data. Changes nothing.
/// Lists contain paths relative to the data directory.
namespace pgtorii::admin::rejoin {

/// Returns pg_wal and the tablespaces that are links to directories outside the data directory.
std::vector<fs::path> external_directories(const action_context& context);

/// Returns the server's own files in the data directory, such as configuration, logs and backups.
/// They are put back after the rewind or base backup.
std::vector<fs::path> non_data_files(const action_context& context);

/// Returns the unknown files among the data files. They are saved, but not put back: those of an
/// extension may have to match the data.
std::vector<fs::path> unknown_files(const action_context& context);

/// Returns --save-dir or its default. Throws `failure` if a rewind or base backup would delete it.
fs::path save_location(const action_context& context);

/// Prints what the rejoin keeps, saves and drops. Throws `failure` if something can't be kept.
void review_inventory(const action_context& context, std::ostream& out);

}  // namespace pgtorii::admin::rejoin
