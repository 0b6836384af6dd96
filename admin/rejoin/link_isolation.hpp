#pragma once

#include "admin/rejoin/action_context.hpp"

/// pg_rewind makes the whole location of a tablespace, and of a linked pg_wal, equal to the
/// primary's. Other files there may be in use and cannot be moved, so the cluster's files are moved
/// instead.
namespace pgtorii::admin::rejoin {

/// Moves the cluster's files to a subdirectory of each location, and points the link there. The
/// original links are recorded in `saved`.
void isolate_links(const action_context& context, const fs::path& saved);

/// Moves the cluster's files back to each location, and restores the symbolic links recorded in
/// `saved`. Works even if isolate_links() or an earlier call was interrupted.
void restore_links(const action_context& context, const fs::path& saved);

}  // namespace pgtorii::admin::rejoin
