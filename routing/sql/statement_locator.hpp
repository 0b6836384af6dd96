#pragma once

#include "routing/sql/statement_facts.hpp"

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace pgtorii::routing {

/// Finds the statements of one query in its text. Facts that many texts share have no positions.
class statement_locator {
public:
    /// Returns a statement with the blanks and comments around it, or the whole of a text that has
    /// only one. All calls together take linear time, as long as `index` increases.
    std::string_view text_of(const query_facts& facts, std::string_view sql, std::size_t index);

private:
    // The statement after the last one that was found.
    std::uint32_t index_ = 0;
    std::uint32_t offset_ = 0;
};

}  // namespace pgtorii::routing
