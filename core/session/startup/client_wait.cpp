#include "core/session/startup/client_wait.hpp"

namespace pgtorii::core {

void client_wait::continue_step()
{
    if (check_.is_armed()) return;
    auto& home = client_.home;
    auto& pressure = home.services.pressure;
    if (!since_) {
        since_ = home.loop.now();
        pressure.begin_wait();
    } else {
        was_slow_ = true;
        // If input is unread, the delay is the worker's fault, not the client's.
        if (!runtime::has_input(client_.socket.fd()) &&
            pressure.evict(home.limits().login_count, *since_, home.loop.now())) {
            since_.reset();
            home.evict_login(client_.id);
        }
    }
    home.loop.arm(check_, login_pressure::check_period);
}

void client_wait::end_step()
{
    check_.disarm();
    if (since_) client_.home.services.pressure.end_wait();
    since_.reset();
}

void client_wait::note_success()
{
    if (was_slow_) client_.home.services.pressure.note_slow_login(client_.home.loop.now());
}

}  // namespace pgtorii::core
