#include "core/session/parts/scoped_timeout.hpp"

#include <chrono>

namespace pgtorii::core {

runtime::task<bool> wait_for_event(client& client, std::uint32_t event, clock::duration limit)
{
    const scoped_timeout timeout{client, std::chrono::ceil<std::chrono::milliseconds>(limit)};
    bool has_come = false;
    while (!has_come && !client.is_over() && !client.wants_cancel && !client.is_timed_out()) {
        const auto happened = co_await client.wait();
        client.note(happened);
        client.flush();
        has_come = (happened & event) != 0;
    }
    co_return has_come;
}

}  // namespace pgtorii::core
