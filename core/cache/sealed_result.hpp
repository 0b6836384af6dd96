#pragma once

#include "core/cache/result_store.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Serializes and signs a result, so that write access to memcached is not enough to forge one.
///
/// Format 1 consists of the strings "pgtorii result 1", key, versions, description and rows, each
/// prefixed with its length (4 bytes, little-endian). The HMAC-SHA-256 of the item's name and these
/// strings follows.
std::string seal(std::string_view name, std::string_view key,
                 const std::vector<std::string>& versions, const cached_result& result,
                 std::string_view secret);
/// Verifies and parses the output of seal(). Returns nullopt if the key, the versions or the
/// signature do not match.
std::optional<cached_result> open_sealed(std::string_view name, std::string_view key,
                                         const std::vector<std::string>& versions,
                                         std::string_view sealed, std::string_view secret);

/// Hashes a text for use in an item name, which memcached limits to 250 bytes.
std::string hashed_name(std::string_view text);

}  // namespace pgtorii::core
