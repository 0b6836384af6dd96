#pragma once

#include "core/base/ascii.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::routing {

enum class token_kind : std::uint8_t {
    end,
    word,         // keyword or unquoted identifier
    quoted_word,  // "identifier"
    string,       // any string constant: '..', E'..', $tag$..$tag$, ... without its prefix
    number,
    parameter,  // $1
    op,
    punctuation,  // one of , ; ( ) [ ] . : and every byte that is nothing else
    open_quote,   // a quote or comment without its end; the rest of the text
};

struct token {
    token_kind kind = token_kind::end;
    std::string_view text;
};

/// Splits a text into tokens by PostgreSQL's rules (scan.l of version 15), as far as ends of quotes
/// and comments and the number of tokens need it. It never judges SQL. Views live as long as the
/// text.
class lexer {
public:
    explicit lexer(std::string_view sql) : sql_(sql) {}

    /// The next token; blanks and comments are skipped. After `end` or `open_quote` always `end`.
    token next();
    /// Whether one was skipped so far.
    bool has_comment() const { return has_comment_; }

private:
    char at(std::size_t where) const { return where < sql_.size() ? sql_[where] : '\0'; }
    bool skip_blanks();
    token take(token_kind kind, std::size_t stop);
    token quoted(token_kind kind, char quote, bool has_escapes);
    token word();
    token number();
    token dollar();
    token operators();

    std::string_view sql_;
    std::size_t position_ = 0;
    std::size_t signs_end_ = 0;
    bool has_comment_ = false;
    bool follows_escape_string_ = false;  // the continuation of E'..' has escapes too
};

/// Where the comment that starts at `at` ends. Returns `at` if none starts there, npos if it has no
/// end.
std::size_t comment_end(std::string_view sql, std::size_t at);

/// Overwrites all comments with blanks, so that no offset changes. To PostgreSQL a comment is a
/// blank; libpg_query makes a token of it, which parts words that its grammar reads as one
/// (NOT IN, NULLS FIRST, WITH ORDINALITY, the parts of a string).
void blank_comments(std::string& sql);

/// Returns the next quote from `at` on, or an earlier backslash if the string `has_escapes`.
inline std::size_t find_quote(std::string_view sql, std::size_t at, char quote, bool has_escapes)
{
    if (!has_escapes) return sql.find(quote, at);
    while (at < sql.size() && sql[at] != quote && sql[at] != '\\') ++at;
    return at < sql.size() ? at : std::string_view::npos;
}

constexpr bool is_blank(char c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}
constexpr bool is_high(char c)
{
    return static_cast<unsigned char>(c) >= 0x80;
}
constexpr bool is_word_start(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || is_high(c);
}
constexpr bool is_word_part(char c)
{
    return is_word_start(c) || is_digit(c) || c == '$';
}

}  // namespace pgtorii::routing
