#include "ha/orders/script_io.hpp"

#include "core/runtime/control/subprocess.hpp"
#include "core/runtime/log/log.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;

/// How often to log that a script is still running.
constexpr clock::duration report_period = 60s;
/// Practically unlimited, because a script may be taking a base backup.
constexpr std::chrono::milliseconds script_timeout = 24h * 365;

void log(message_level level, const std::string& message, const std::string& detail = {},
         const std::string& hint = {})
{
    runtime::log::write(level, {}, {.message = message, .detail = detail, .hint = hint});
}

void log_output(const std::string& output)
{
    for (std::size_t at = 0; at < output.size();) {
        const auto end = std::min(output.find('\n', at), output.size());
        log(message_level::log, output.substr(at, end - at));
        at = end + 1;
    }
}

/// Periodically logs that a script is still running, until this object is destroyed.
class progress_logger {
public:
    progress_logger(runtime::executor home, std::string command)
        : timer_(std::make_shared<runtime::timer>(home))
    {
        arm(timer_, std::move(command), clock::now());
    }
    progress_logger(const progress_logger&) = delete;
    progress_logger& operator=(const progress_logger&) = delete;

private:
    static void arm(const std::shared_ptr<runtime::timer>& timer, std::string command,
                    clock::time_point begun)
    {
        timer->expires_after(report_period);
        timer->async_wait([weak = std::weak_ptr{timer}, command = std::move(command),
                           begun](error_code cancelled) {
            // The timer may have expired just before the script ended.
            const auto kept = weak.lock();
            if (cancelled || !kept) return;
            const auto length =
                std::chrono::duration_cast<std::chrono::seconds>(clock::now() - begun);
            log(message_level::log,
                fmt::format("script is still running after {} s", length.count()), command);
            arm(kept, command, begun);
        });
    }

    std::shared_ptr<runtime::timer> timer_;
};

}  // namespace

runtime::awaitable<order_result> run_script(runtime::executor home, std::string command,
                                            std::function<void()>* kill)
{
    log(message_level::log, fmt::format("execute command: {}", command));
    const progress_logger reports{home, command};
    const auto exit_status = co_await runtime::run_shell(
        home, {.text = command, .time_limit = script_timeout, .kill = kill});
    log_output(exit_status.output);
    if (exit_status.succeeded()) co_return order_result{.is_done = true};
    log(message_level::warning, "script failed", exit_status.text_of_failure(),
        "See its standard error output earlier in this log.");
    co_return order_result{.is_done = false, .cause = exit_status.text_of_failure()};
}

}  // namespace pgtorii::ha
