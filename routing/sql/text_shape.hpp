#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// A key (literal_key.hpp), cut at its marks. Comparing the runs between the marks tells whether a
/// text has this key, and is faster than making the text's own key.
class text_shape {
public:
    text_shape() = default;
    explicit text_shape(std::string_view key) { assign(key); }

    /// Reuses the memory of the previous key.
    void assign(std::string_view key);
    /// Afterwards only this text fits.
    void assign_exact(std::string_view sql);

    /// True: the text has this key. False: it may or may not have it.
    bool fits(std::string_view sql) const;

private:
    std::string key_;
    std::vector<std::size_t> marks_;  // where they stand in the key
};

/// Returns an 8-bit hash of the start of a text. Comments and strings do not change it.
std::size_t shape_place(std::string_view sql);

}  // namespace pgtorii::routing
