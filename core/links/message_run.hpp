#pragma once

#include <cstdint>

namespace pgtorii::core {

/// Counts a server's messages of one kind in a row: log_backend_messages = terse tells a run of
/// them in two lines.
class message_run {
public:
    /// Whether a message of this type only makes the run longer. Else it begins the next one.
    bool takes(char type)
    {
        if (type != type_) return false;
        ++repeat_count_;
        return true;
    }
    void begin(char type)
    {
        type_ = type;
        repeat_count_ = 0;
    }

    char type() const { return type_; }
    /// How many messages have followed the first one.
    std::uint32_t repeat_count() const { return repeat_count_; }

private:
    char type_ = 0;
    std::uint32_t repeat_count_ = 0;
};

}  // namespace pgtorii::core
