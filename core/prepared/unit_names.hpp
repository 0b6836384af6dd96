#pragma once

#include "core/prepared/prepared_statements.hpp"

#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

namespace pgtorii::core {

/// What names of prepared statements mean at a place of a unit that is being read: what the unit
/// makes and closes comes before what servers have accepted from the session.
///
/// Invariant: a segment that has to be read again finds every name as before it was read first.
class unit_names {
public:
    /// Null: it means nothing.
    prepared_ptr find(const std::string& name, const prepared_statements& accepted) const;
    /// The one that the unit has made; null: none.
    const prepared_ptr& made(const std::string& name) const { return made_.get(name); }
    /// All that are named and mean something.
    std::vector<prepared_ptr> all(const prepared_statements& accepted) const;

    void make(const prepared_ptr& statement);
    void close(std::string_view name) { closed_.emplace(name); }
    /// A server has run DEALLOCATE.
    void forget(const std::string& name) { made_.erase(name); }
    void forget_named() { made_.clear_named(); }

    /// The segment at hand is about to change this name.
    void keep(std::string_view name);
    void begin_segment() { before_.clear(); }
    /// The segment will be read again, when more is known.
    void go_back();
    /// Another unit begins.
    void clear();

private:
    struct name_before {
        std::string name;
        prepared_ptr made;
        bool was_closed = false;
    };

    statements_by_name made_;
    std::unordered_set<std::string> closed_;
    std::vector<name_before> before_;  // in the order in which the segment has changed them
};

}  // namespace pgtorii::core
