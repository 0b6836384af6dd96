#include "core/operations.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/watchdog/command_tracker.hpp"

namespace pgtorii::core {
namespace {

runtime::awaitable<> reload_and_answer(operations& process, std::function<void(ha::outcome)> done)
{
    const auto result = co_await process.reload();
    if (result.status == reload_status::applied) co_return done(std::nullopt);
    // last_reload() quotes no authentication file. The reply may cross the network unencrypted.
    auto text = process.last_reload().detail();
    if (result.status == reload_status::restart_required)
        text = fmt::format("{}: {}", ha::restart_required_mark, text);
    done(ha::refusal{.message = std::move(text)});
}

}  // namespace

ha::refusal witness_refusal()
{
    return {.message = "this watchdog node is a witness",
            .detail = "A witness has no backends. Send the command to another watchdog node."};
}

runtime::awaitable<ha::outcome> operations::hand_over(bool /*waits*/)
{
    co_return witness_refusal();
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

void start_reload(operations& process)
{
    process.admin_tasks().spawn(
        [&process] { return reload_and_answer(process, [](const ha::outcome&) {}); });
}

void run_watchdog_command(operations& process, ha::cluster_command what,
                          const std::function<void(ha::outcome)>& done)
{
    switch (what) {
    case ha::cluster_command::reload:
        return process.admin_tasks().spawn(
            [&process, done] { return reload_and_answer(process, done); });
    case ha::cluster_command::rotate_log: return done(process.rotate_log());
    case ha::cluster_command::stop_smart: process.stop(stop_mode::smart); break;
    case ha::cluster_command::stop_fast: process.stop(stop_mode::fast); break;
    case ha::cluster_command::stop_immediate: process.stop(stop_mode::immediate); break;
    }
    done(std::nullopt);
}

}  // namespace pgtorii::core
