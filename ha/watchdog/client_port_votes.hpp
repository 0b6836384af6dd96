#pragma once

#include "core/base/clock.hpp"

#include <map>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// Whether the clients of each member get an answer (wd_lifecheck_method = query): members ask at
/// each other's client ports, and tell each other. A member gives way to one that serves its
/// clients. Pure: the time is an argument.
///
/// Two things must not leave the watchdog without a leader. Servers that are gone silence all
/// ports: so a member says nothing of another one while it gets no answer from itself. And ports
/// that are closed between the hosts silence all others: so a member gives way only if it knows one
/// that answers.
class client_port_votes {
public:
    /// `failure_count_max`: so many failures in a row count. A verdict is forgotten after `memory`.
    client_port_votes(int failure_count_max, clock::duration memory)
        : failure_count_max_(failure_count_max),
          memory_(memory)
    {
    }

    void on_answer(int member) { failures_[member] = 0; }
    /// Only when this member's own port has answered the same question since.
    void on_silence(int member) { ++failures_[member]; }
    /// What to tell `member`: whether it answers. Nullopt: nobody can say yet.
    std::optional<bool> verdict_on(int member) const;

    /// Another member has said why it gets no answer here; empty: it does.
    void on_verdict(int from, std::string cause, clock::time_point now);
    /// Why this member should not lead; empty: it may.
    std::string flaw(clock::time_point now) const;

private:
    struct verdict {
        std::string cause;
        clock::time_point at;
    };

    int failure_count_max_;
    clock::duration memory_;
    std::map<int, int> failures_;  // in a row, of members that were asked
    std::map<int, verdict> verdicts_;
};

}  // namespace pgtorii::ha
