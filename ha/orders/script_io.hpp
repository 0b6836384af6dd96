#pragma once

#include "core/runtime/control/executor.hpp"
#include "ha/orders/failover_order.hpp"

#include <functional>
#include <string>

namespace pgtorii::ha {

/// Runs a script and logs its output. It is killed only at the end of this process, or by the
/// function that `kill` receives.
runtime::awaitable<order_result> run_script(runtime::executor home, std::string command,
                                            std::function<void()>* kill = nullptr);

}  // namespace pgtorii::ha
