#pragma once

#include "admin/problems/problem.hpp"
#include "ha/view/evidence.hpp"

#include <map>
#include <string>
#include <tuple>
#include <vector>

namespace pgtorii::admin::problems {

/// Tracks when each current problem first appeared. A problem's messages may change while it lasts.
class problem_list {
public:
    struct changes {
        std::vector<problem> appeared;
        std::vector<problem> resolved;
    };

    /// Replaces the list with `found`, and returns the problems that have appeared or are resolved.
    changes update(std::vector<problem> found, ha::moment when);

    /// Returns the current problems, with errors before warnings.
    const std::vector<problem>& current() const { return current_; }

private:
    using key = std::tuple<std::string_view, int, std::string>;
    struct entry {
        ha::moment first_found;
        bool is_listed = false;  ///< The problem has outlasted its grace period.
    };

    static key key_of(const problem& item) { return {item.code, item.node, item.subject}; }

    std::map<key, entry> entries_;
    std::vector<problem> current_;
};

}  // namespace pgtorii::admin::problems
