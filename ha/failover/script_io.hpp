#pragma once

#include "core/runtime/executor.hpp"
#include "ha/failover/failover_order.hpp"

#include <string>

namespace pgtorii::ha {

/// Runs a script and logs its output. It is never killed, except at the end of this process.
runtime::awaitable<order_result> run_script(runtime::executor home, std::string command);

}  // namespace pgtorii::ha
