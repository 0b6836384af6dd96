#pragma once

#include "core/base/clock.hpp"
#include "core/base/counters.hpp"
#include "routing/rules/decision.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace pgtorii::core {

/// Classifies the time that a statement takes. A read on the primary has the value of its
/// routing::reason.
enum class time_account : std::uint8_t {
    standby = static_cast<std::uint8_t>(routing::reason::local_command) + 1,
    primary_other,  ///< Writes, settings and transaction commands.
    no_server,      ///< The query cache or pgtorii itself has answered.
};
inline constexpr auto time_account_count = static_cast<std::size_t>(time_account::no_server) + 1;

constexpr time_account read_on_primary(routing::reason why)
{
    return static_cast<time_account>(why);
}

/// Returns the account of a statement that has gone to the primary for `why`. A query counts as a
/// read unless it is known to write or to lock rows.
inline time_account account_on_primary(const routing::statement_facts& facts, routing::reason why)
{
    using routing::reason;
    using routing::statement_kind;
    const bool is_query =
        facts.kind == statement_kind::select || facts.kind == statement_kind::copy_to;
    const bool writes = (facts.destination != routing::destination::balanced && !facts.is_long) ||
                        facts.calls_writing_function || why == reason::row_lock ||
                        why == reason::remembered_write || why == reason::statement_kind;
    return is_query && !writes ? read_on_primary(why) : time_account::primary_other;
}

/// A snapshot of the time that the servers have spent on clients' statements.
class server_time {
public:
    struct primary_reads {
        routing::reason why;
        clock::duration time;
    };

    void add(time_account account, clock::duration time)
    {
        times_[static_cast<std::size_t>(account)] += time;
    }
    server_time& operator-=(const server_time& earlier);

    clock::duration of(time_account account) const
    {
        return times_[static_cast<std::size_t>(account)];
    }
    /// Returns the time of all servers.
    clock::duration total() const;
    /// Returns `part` as a fraction of total(), or nullopt if no statement has run.
    std::optional<double> share_of(clock::duration part) const;
    /// Returns the reasons that have kept reads on the primary, by descending time.
    std::vector<primary_reads> reads_on_primary() const;

private:
    std::array<clock::duration, time_account_count> times_{};
};

/// Counts the server time of one worker's sessions. Only that worker writes; any thread may read.
class server_time_counters {
public:
    void add(time_account account, clock::duration time)
    {
        ticks_[static_cast<std::size_t>(account)].add(static_cast<std::uint64_t>(time.count()));
    }
    void add_to(server_time& sum) const;

private:
    std::array<relaxed_counter, time_account_count> ticks_;
};

}  // namespace pgtorii::core
