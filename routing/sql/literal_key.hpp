#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace pgtorii::routing {

/// What a key has in place of a part of the text. A text with such a byte outside the replaced
/// parts gets no key, so a mark cannot be confused with text.
enum literal_mark : char {
    mark_string = 1,
    mark_integer,    ///< Fits 32 bits.
    mark_number,     ///< Any other number.
    mark_list,       ///< An IN list, from its first constant or parameter to its last one.
    mark_parameter,  ///< Only after a list, whose length shifts the numbers.
    mark_block_comment,
    mark_line_comment,
};
constexpr bool is_mark(char c)
{
    return c >= mark_string && c <= mark_line_comment;
}

/// A text with more tokens in its IN lists gets no key.
constexpr std::size_t list_tokens_max = 12'000;

/// Returns the length of the part at the start of `rest` that make_literal_key replaces with
/// `mark`, or zero if there is none. `rest` must not be empty. Adds the tokens of a list to
/// `list_tokens`.
std::size_t marked_length(char mark, std::string_view rest, std::size_t& list_tokens);

/// Sets `key` to the text with marks for its numbers, plain strings, IN lists and comments. Two
/// texts with equal keys are the same sequence of tokens except for those parts. The key only
/// selects a cache entry; the meaning of a text is never read from it.
///
/// Returns false if the key would exceed `bytes_max`, if the text has `float`, whose argument the
/// grammar checks, or if it has something that this scanner does not understand for certain: a
/// backslash, $$, a prefix before a quote, a continued string, a name beyond ASCII, a control byte,
/// a number followed by letters.
///
/// Assumes standard_conforming_strings = on, and multibyte characters without ASCII bytes.
bool make_literal_key(std::string_view sql, std::string& key,
                      std::size_t bytes_max = std::string::npos);

/// Sets `key` to the text with a mark for every byte of its comments, so that no offset changes.
/// Returns false if the text has no comment, or has a zero byte or a mark. Understands all tokens,
/// but is slower than make_literal_key.
bool make_comment_key(std::string_view sql, std::string& key);

/// Leaves one mark for each comment in a key of make_comment_key.
void shorten_comments(std::string& key);

}  // namespace pgtorii::routing
