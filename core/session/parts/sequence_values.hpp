#pragma once

#include "core/session/parts/client.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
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

/// How a query may use sequences.
struct sequence_use {
    bool advances = false;
    bool reads_values = false;  ///< The query may call currval() or lastval().
    bool is_unknown = false;    ///< It runs unknown code, which might call them too.
    /// A SELECT whose functions are known to advance sequences, and not to read their values.
    bool is_clean_call = false;
    bool is_unlikely = false;  ///< A read that merely cannot be proven not to call nextval().
    bool is_likely = false;    ///< The text or the catalog shows that a sequence is advanced.
};

/// Protects a session's values of currval() and lastval(), which cannot be replayed. A shared
/// connection keeps them for the session that last advanced a sequence there, and is reserved for
/// that session for a moment after its release.
class sequence_values {
public:
    explicit sequence_values(client& owner) : client_(owner) {}

    /// Records a query that is about to run on the primary. Returns true if it might read the
    /// values of other sessions, or mix its own with them. `is_alone`: it is a whole transaction of
    /// a session that is not pinned.
    bool note_use(server_connection& primary, const sequence_use& use, bool is_alone);

    /// Called for a connection that the session has released before, and no other has used since.
    void note_return(server_connection& server) const
    {
        // The session has called nextval() elsewhere meanwhile.
        if (server.numbers_version != version_) server.residue.add(residue::foreign_sequences);
    }
    /// Called when the connections are released. Returns the session's key if the primary's is
    /// reserved for it, and otherwise an empty key.
    session_key note_release(const connection_list& connections, bool may_reserve);
    bool has_reservation() const { return reservation_.is_active(); }
    /// Returns the reserved connection, or null if another session has taken it.
    std::unique_ptr<server_connection> take_reserved();
    void end_reservation();
    /// Called after DISCARD ALL and at the end of the session.
    void forget(const connection_list& connections);

private:
    void note_late_currval();
    void note_advance();
    bool are_unwanted(const server_connection& server);

    client& client_;
    std::unique_ptr<runtime::deadline> timer_;  // ends the reservation if clients wait
    sequence_reservation reservation_;
    bool has_released_ = false;  // the values are on a connection that the session has released
    std::uint8_t discard_count_ = 0;  // of function calls that needed DISCARD SEQUENCES
    std::uint16_t version_ = 0;       // identifies the connection with the latest values
};

}  // namespace pgtorii::core
