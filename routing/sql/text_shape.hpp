#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// A query's key, which is its text with placeholders for literals (literal_key.hpp). Comparing the
/// parts between the placeholders shows whether another query has this key, and is faster than
/// computing that query's own key.
class text_shape {
public:
    text_shape() = default;
    explicit text_shape(std::string_view key) { assign(key); }

    /// Reuses the memory of the previous key.
    void assign(std::string_view key);
    /// After this call, only this exact text matches.
    void assign_exact(std::string_view sql);

    /// Returns true only if the query has this key. False negatives are possible.
    bool fits(std::string_view sql) const;

private:
    std::string key_;
    std::vector<std::size_t> placeholders_;  // the offsets of the placeholders in the key
};

/// Returns an 8-bit hash of the start of a text. Comments and strings do not change it.
std::size_t shape_bucket(std::string_view sql);

}  // namespace pgtorii::routing
