#include "core/session/parts/pinning.hpp"

#include "core/session/worker/cluster_context.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace pgtorii::core {

void pinning::suspect_state(const char* description, int node, pin_end until)
{
    is_check_due_ = true;  // the statement may fail, or leave no lasting state
    if (until == pin_end::discard) is_permanent_ = true;
    if (evidence_ > evidence::unanswered) return;
    if (evidence_ == evidence::none) state_ = description;
    state_node_ = static_cast<std::int16_t>(node);
    evidence_ = evidence::unanswered;
}

void pinning::pin(const char* reason, std::uint8_t state_kinds)
{
    state_kinds_ |= state_kinds;
    if (pin_) return;
    pin_ = reason;
    list(reason);
}

void pinning::note_unpooled()
{
    list("pgtorii does not know the password");
    is_unpooled_ = true;
}

void pinning::list_unless_pinned(const char* reason)
{
    if (pin_ || reason == listed_) return;
    if (reason)
        list(reason);
    else
        unlist();
}

void pinning::list(const char* reason)
{
    if (is_unpooled_) return;
    listed_ = reason;
    client_.cluster().pins.add(
        client_.identity(), {.user = std::string{client_.user()},
                             .database = std::string{client_.database()},
                             .application_name = std::string{client_.application_name()},
                             .client = fmt::format("{}({})", client_.peer_host, client_.peer_port),
                             .why = reason,
                             .since = std::chrono::system_clock::now()});
}

void pinning::unpin()
{
    is_permanent_ = has_found_state_ = false;
    if (!has_state()) forget_state();
    state_kinds_ = 0;
    pin_ = nullptr;
    unlist();
}

void pinning::unlist()
{
    if (!is_unpooled_ && std::exchange(listed_, nullptr))
        client_.cluster().pins.remove(client_.identity());
}

}  // namespace pgtorii::core
