#pragma once

#include "routing/catalog/catalog_entry.hpp"

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::routing {

/// A row of a catalog query, after the first column, which has the key. NULL reads as empty.
struct catalog_row {
    std::string what;  ///< The kind of row, such as "relation" or "trigger".
    oid object = 0;
    std::string name{};
    std::string text{};
    std::string version{};  ///< Data whose change affects results, but not the definition.
};

/// Returns false for a row of queries/relations.sql that matters only for writes to the relation.
inline bool concerns_reads(const catalog_row& row)
{
    return row.version != "write";
}
/// Returns the part of such a row that belongs to the writes_entry, if any. That entry differs only
/// if a write runs other code or reaches other tables, and not after a GRANT, for example.
std::optional<catalog_row> part_for_writes(const catalog_row& row);

/// Makes an entry from all its rows, in any order. Returns `previous`, which may be null, if the
/// rows are unchanged, so that code is analyzed only once.
entry_ptr make_entry(const entry_key& key, std::span<const catalog_row> rows,
                     const entry_ptr& previous = nullptr);

/// Splits the body of a DataRow. Returns false unless it has exactly that many fields.
[[nodiscard]] bool read_row(std::span<const std::byte> body, std::span<std::string_view> fields);

/// Decodes hexadecimal digits.
std::string from_hex(std::string_view digits);

}  // namespace pgtorii::routing
