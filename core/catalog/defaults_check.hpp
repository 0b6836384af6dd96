#pragma once

#include "core/catalog/internal_connection.hpp"

#include <memory>

namespace pgtorii::core {

/// Asks the primary whether a new connection would get the role and defaults of a pool. If not, the
/// next login of the pool goes to a server. Ends the check of login_history::begin_check().
runtime::task<> check_pool_defaults(internal_connection& connection, link_pool& links,
                                    std::shared_ptr<pool> target, int primary);

}  // namespace pgtorii::core
