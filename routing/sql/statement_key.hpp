#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// What a key leaves out of its text.
enum class omission : std::uint8_t { comments, comments_and_data };

/// Computes the key under which the facts of a text are cached. The key is itself SQL, and it is
/// the key that gets parsed. So the facts that a client gets depend on its own text alone, and no
/// other client can plant an entry for it.
///
/// Comments become empty. Without data, each constant or parameter becomes the same one of its
/// kind: 0, 0.0, '', $$$$ or $1. The items of IN (...), of ARRAY[...] and of all rows of a VALUES
/// become a 0, followed by the distinct items that are not constants. Where the grammar does not
/// accept that, as in float(0), the key has a syntax error, and the caller must keep the data.
/// A string stays as it is if it may name a setting that differs between servers.
///
/// Assumes standard_conforming_strings = on, and multibyte characters without ASCII bytes. Takes
/// linear time.
class statement_key {
public:
    explicit statement_key(std::size_t bytes_max) : bytes_max_(bytes_max) {}

    /// Returns false if the key would be too long, or if the tokens are in doubt: a zero byte, an
    /// open quote or comment, a malformed list, or a number that runs into a word, such as 0x1F.
    bool make(std::string_view sql, omission omitted);

    std::string_view text() const { return key_; }
    /// Returns true if other texts with this key may differ in more than comments.
    bool lacks_data() const { return omitted_count_ > 0; }

    /// The same part of the text and of the key, between two semicolons.
    struct part {
        std::string_view sql;
        std::string_view key;
        bool lacks_data;
    };
    /// Returns the parts that have any token. `sql` is the text that make() was given.
    std::vector<part> statements(std::string_view sql) const;

private:
    class scanner;
    struct semicolon {
        std::size_t in_text;
        std::size_t in_key;
        std::size_t omitted_count;
    };

    std::size_t bytes_max_;
    std::string key_;
    std::vector<semicolon> semicolons_;
    std::size_t omitted_count_ = 0;  // of constants and lists
};

/// Returns a DO with 0 for each short integer in its dollar-quoted body. Its strings stay, since
/// the block may execute them.
std::string without_block_integers(std::string_view sql);

}  // namespace pgtorii::routing
