#pragma once

#include <cstdint>

namespace pgtorii::core {

/// Counts consecutive server messages of one type. log_backend_messages = terse logs such a run in
/// two lines.
class message_run {
public:
    /// Counts the message and returns true if it continues the current run.
    bool try_extend(char type)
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
