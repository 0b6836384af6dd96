#include "core/operations.hpp"

#include "core/runtime/log.hpp"

namespace pgtorii::core {

ha::refusal witness_refusal()
{
    return {.message = "this watchdog node is a witness",
            .detail = "A witness has no backends. Send the command to another watchdog node."};
}

ha::outcome rotate_log_of(const config::settings& settings)
{
    if (!settings.logging_collector) {
        return ha::refusal{.message = "process log rotation request failed",
                           .detail = "logging_collector is disabled"};
    }
    runtime::log::rotate();
    return std::nullopt;
}

ha::outcome run_watchdog_command(operations& process, ha::member_order what)
{
    switch (what) {
    case ha::member_order::reload: process.reload(); break;
    case ha::member_order::rotate_log: return process.rotate_log();
    case ha::member_order::stop_smart: process.stop(stop_mode::smart); break;
    case ha::member_order::stop_fast: process.stop(stop_mode::fast); break;
    case ha::member_order::stop_immediate: process.stop(stop_mode::immediate); break;
    }
    return std::nullopt;
}

}  // namespace pgtorii::core
