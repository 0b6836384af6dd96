#pragma once

#include "ha/record/cluster_record.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The space for a record in a watchdog message: see agreed_record.hpp.
inline constexpr std::size_t record_bytes_max = 12'400;

/// Returns the record as one line of JSON, at most record_bytes_max long. Fields with their default
/// value are omitted, and so are old events if they do not fit.
std::string text_of(cluster_record record);

/// Returns nullopt if the text is malformed. Unknown fields are ignored.
std::optional<cluster_record> read_cluster_record(std::string_view text);

}  // namespace pgtorii::ha
