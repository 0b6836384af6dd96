#pragma once

#include <chrono>
#include <cstdint>
#include <string_view>

namespace pgtorii::core {

/// How often the primary must hear of a session that a standby or the cache serves, so that its
/// idle timeouts expire at most a hundredth early. It only ever shrinks.
class keepalive_interval {
public:
    /// Adapts to a timeout. `text` is its value as SHOW gives it, or a statement that sets it.
    void note_timeout(std::string_view text);
    std::chrono::milliseconds length() const { return std::chrono::milliseconds{milliseconds_}; }

private:
    std::uint8_t milliseconds_ = 200;
};

}  // namespace pgtorii::core
