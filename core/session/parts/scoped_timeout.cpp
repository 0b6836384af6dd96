#include "core/session/parts/scoped_timeout.hpp"

#include <chrono>

namespace pgtorii::core {

runtime::task<bool> wait_for_event(client& client, std::uint32_t event, clock::duration limit)
{
    const scoped_timeout timeout{client, std::chrono::ceil<std::chrono::milliseconds>(limit)};
    bool has_arrived = false;
    while (!has_arrived && !client.is_over() && !client.wants_cancel && !client.is_timed_out()) {
        const auto event_bits = co_await client.wait();
        client.note(event_bits);
        client.flush();
        has_arrived = (event_bits & event) != 0;
    }
    co_return has_arrived;
}

}  // namespace pgtorii::core
