#pragma once

#include "admin/problems/problem.hpp"

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin::problems {

/// The values are sent by PCP.
enum class supervisor_state : char { idle = 'i', working = 'w', needs_person = 'p' };

/// What `pgtorii rejoin --supervise` is doing on a database host.
struct supervisor_activity {
    supervisor_state state = supervisor_state::idle;
    std::string text{};
    friend bool operator==(const supervisor_activity&, const supervisor_activity&) = default;
};

/// Returns the state's letter and the beginning of the text, without passwords.
std::string encode_activity(const supervisor_activity& activity);

/// Keeps the last activity of each server's supervisor. It is only shown, and decides nothing.
class supervisor_reports {
public:
    /// A supervisor repeats its activity well within this time.
    static constexpr std::chrono::seconds life{60};

    /// Ignores an invalid node ID.
    void note(int node, std::string_view encoded, clock::time_point now);
    /// Covers only the servers that have a problem in `known`, because a report may be outdated.
    std::vector<problem> problems_beside(std::span<const problem> known,
                                         clock::time_point now) const;

private:
    struct report {
        supervisor_activity activity;
        clock::time_point received_at;
    };
    std::map<int, report> reports_;
};

}  // namespace pgtorii::admin::problems
