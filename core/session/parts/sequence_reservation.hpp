#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace pgtorii::core {

/// Decides for how many transactions a session reserves the connection that has its values of
/// currval(). A reservation lets the session overtake waiting clients only a few times in a row.
class sequence_reservation {
public:
    bool is_active() const { return remaining_ > 0; }
    /// Returns true if the reservation began in the current transaction.
    bool is_new() const { return is_active() && age_ == 0; }

    /// The current transaction has advanced a sequence. `is_expected`: the application is known to
    /// call currval() in later transactions.
    void begin(bool is_expected)
    {
        remaining_ = (is_expected ? long_span : short_span) + 1;
        age_ = 0;
    }
    /// The current transaction calls currval() or lastval().
    void note_call()
    {
        has_called_currval_ = is_active();
        if (is_active() && age_ <= short_span) last_call_age_ = std::max(last_call_age_, age_);
    }
    /// Called when a transaction ends during the reservation. `is_contended` means that other
    /// clients wait for the pool slot.
    void note_release(bool is_contended)
    {
        // The best moment to give up the connection is after the last currval() call that the
        // session usually makes.
        const bool is_done =
            std::exchange(has_called_currval_, false) && (age_ == 0 || age_ >= last_call_age_);
        --remaining_;
        ++age_;
        if (!is_contended)
            overtake_count_ = 0;
        else if (age_ > short_span ||
                 ++overtake_count_ > (is_done ? short_span : overtake_count_max))
            end();
    }
    void end() { remaining_ = overtake_count_ = 0; }

private:
    // Spans count transactions. A driver's DEALLOCATE may come between nextval() and currval().
    static constexpr std::uint8_t short_span = 3;
    static constexpr std::uint8_t long_span = 100;
    static constexpr std::uint8_t overtake_count_max = 8;

    std::uint8_t remaining_ = 0;
    std::uint8_t age_ = 0;  // in transactions since the sequence was advanced
    /// The highest age_, up to short_span, at which the session has called currval().
    std::uint8_t last_call_age_ = 0;
    std::uint8_t overtake_count_ = 0;
    /// The current transaction has called currval() or lastval().
    bool has_called_currval_ = false;
};

}  // namespace pgtorii::core
