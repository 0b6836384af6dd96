#pragma once

#include "core/catalog/internal_connection.hpp"

#include <memory>

namespace pgtorii::core {

/// Asks the primary whether a new connection would get the role and default settings of a pool. If
/// not, the next login of the pool goes to a server. The caller must have called
/// login_history::begin_check().
runtime::task<> check_pool_defaults(internal_connection& connection, link_pool& links,
                                    std::shared_ptr<pool> target, int primary);

}  // namespace pgtorii::core
