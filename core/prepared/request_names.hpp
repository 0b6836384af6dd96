#pragma once

#include "core/prepared/prepared_statements.hpp"

#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

namespace pgtorii::core {

/// Resolves the names of prepared statements while a request is being read. The request's own Parse
/// and Close messages override the statements that servers have accepted earlier.
///
/// Invariant: if a segment (the part of a request for one node) is read again, every name resolves
/// as it did the first time.
class request_names {
public:
    /// Returns null if no statement has this name.
    prepared_ptr find(const std::string& name, const prepared_statements& accepted) const;
    /// Returns the statement that this request has prepared under the name, or null.
    const prepared_ptr& made(const std::string& name) const { return prepared_.get(name); }
    /// Returns all named statements that currently exist.
    std::vector<prepared_ptr> all(const prepared_statements& accepted) const;

    void make(const prepared_ptr& statement);
    void close(std::string_view name) { closed_.emplace(name); }
    /// Removes a statement after a server has run DEALLOCATE.
    void forget(const std::string& name) { prepared_.erase(name); }
    void forget_named() { prepared_.clear_named(); }

    /// Saves the state of a name in the undo log, before a Parse or Close changes it.
    void keep(std::string_view name);
    void begin_segment() { undo_log_.clear(); }
    /// Undoes the changes of the current segment, which will be read again.
    void rewind();
    /// Resets the object for the next request.
    void clear();

private:
    struct undo_entry {
        std::string name;
        prepared_ptr made;
        bool was_closed = false;
    };

    statements_by_name prepared_;  // the statements that this request has prepared
    std::unordered_set<std::string> closed_;
    std::vector<undo_entry> undo_log_;  // the undo log of the current segment, oldest first
};

}  // namespace pgtorii::core
