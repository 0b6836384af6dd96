#pragma once

#include "routing/sql/statement_facts.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Returns true for SET TRANSACTION and its other forms within a transaction block.
bool changes_characteristics(const routing::statement_facts& statement);

/// Returns how many of a query's first statements must run before its transaction takes a snapshot.
/// None of them can use a sequence.
std::size_t count_before_snapshot(const routing::query_facts& query);

/// DISCARD SEQUENCES as a statement of the client's Query. That command takes a snapshot, so it
/// cannot precede a Query that begins with SET TRANSACTION or LOCK. If it fails, the server skips
/// the rest of the Query. The client sees neither its tag nor its length.
class inserted_discard {
public:
    /// Returns `sql` with the command after the statements of count_before_snapshot(), which must
    /// be some but not all. `sql` may differ from the analyzed text after those statements.
    std::string insert(const routing::query_facts& query, std::string_view sql);

    /// Returns true if a CommandComplete that follows `completed_count` others is the command's.
    bool take_completion(std::size_t completed_count)
    {
        if (index_ == 0 || has_completed_ || completed_count != index_) return false;
        has_completed_ = true;
        return true;
    }

    /// Returns the body of an ErrorResponse with its position in the client's text, or nullopt if
    /// it needs no change.
    std::optional<std::string> restore_position(std::span<const std::byte> error) const;

private:
    std::uint32_t index_ = 0;   // of the command among the statements; 0 if there is none
    std::uint32_t offset_ = 0;  // in bytes
    bool has_completed_ = false;
};

}  // namespace pgtorii::core
