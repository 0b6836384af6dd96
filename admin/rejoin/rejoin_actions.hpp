#pragma once

#include "admin/rejoin/directory_change.hpp"

/// The three ways to make the local server a standby. Each leaves a configured standby, or throws
/// std::runtime_error.
namespace pgtorii::admin::rejoin {

void follow_primary(const action_context& context);
void rewind_directory(const action_context& context);
void take_base_backup(const action_context& context);

/// Throws `failure` unless each tablespace of the primary has a place on this host. Changes
/// nothing.
void check_tablespaces(const action_context& context);
/// Throws `failure` unless each file system has room for its part of the primary's data.
void check_disk_space(const action_context& context);
/// Removes the files of an interrupted base backup.
void remove_partial_backup(const action_context& context);

}  // namespace pgtorii::admin::rejoin
