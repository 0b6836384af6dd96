#include "core/session/parts/idle_time.hpp"

#include "core/session/worker/session_home.hpp"

namespace pgtorii::core {

void idle_time::start(bool is_open)
{
    since_ = client_.home.loop.now();
    const auto limit = idle_limit_of(*client_.settings, is_open);
    if (limit.what == idle_limit::kind::none) return;
    client_.home.loop.arm(client_.timeout_, limit.length);
    client_.is_idle_limit_ = true;
}

void idle_time::stop()
{
    since_ = {};
    client_.timeout_.disarm();
}

bool idle_time::report_limit(bool is_open)
{
    report_timeout(idle_limit_of(*client_.settings, is_open));
    return true;
}

void idle_time::evict()
{
    report_timeout({idle_limit::kind::recovery, client_.settings->client_idle_limit_in_recovery});
    client_.is_ending = true;
}

void idle_time::report_timeout(const idle_limit& passed)
{
    const auto error = idle_limit_error(passed);
    client_.log(config::message_level::log,
                {.message = error.message, .detail = error.detail, .sqlstate = error.sqlstate});
    // An error cannot be inserted into a partly forwarded message, such as a notification.
    if (!client_.is_mid_message) client_.send_fatal(error);
}

}  // namespace pgtorii::core
