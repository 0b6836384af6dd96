#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::routing {

/// Scans a query that is too long to buffer, chunk by chunk, to determine whether it is a single
/// statement. Follows the rules of text_outline, with standard_conforming_strings on.
class statement_scan {
public:
    /// Reads the next chunk, which may end anywhere. A zero byte ends the query.
    void read(std::string_view part);

    /// Returns true if the input so far is at most one statement, with no open quote or comment.
    bool is_single() const;
    /// Returns true if each statement is a query, a data change, or the start or end of a
    /// transaction.
    bool has_only_data_statements() const;
    /// Returns the first token if it is an unquoted word. A long word is truncated.
    const std::string& first_word() const { return first_word_; }

private:
    enum class scan_state : std::uint8_t {
        code,
        string,         // also a quoted name: quote_ ends it
        string_quote,   // after a quote, which either ends the string or is doubled
        tag,            // $..., which may start a string
        dollar_string,  // $tag$ ... $tag$
        line_comment,
        block_comment,
    };

    void take(char c);
    void take_code(char c);
    void take_tag(char c);
    void take_block_comment(char c);
    void begin_string(char quote);
    void note_token();
    void note_word(char c);

    scan_state state_ = scan_state::code;
    bool is_at_end_ = false;
    char pending_ = '\0';        // a dash or slash that may start a comment
    char last_ = ' ';            // the previous byte of a word or comment
    std::size_t word_size_ = 0;  // the length of the current word
    char quote_ = '\'';
    bool has_escapes_ = false;  // the string is E'...'
    bool is_escaped_ = false;   // the previous byte was a backslash
    std::size_t comment_depth_ = 0;
    std::string tag_;              // the current $tag$
    std::size_t tag_matched_ = 0;  // how many bytes of the closing tag have been read

    bool has_statement_ = false;
    bool is_after_first_ = false;  // after the semicolon that ends the first statement
    bool is_multi_ = false;        // there may be several statements
    bool is_in_first_word_ = false;
    std::string first_word_;
    std::string command_;  // the first word of the current statement
    bool is_in_command_ = false;
    bool is_in_statement_ = false;
    bool has_other_command_ = false;  // a statement is neither DML nor transaction control
};

}  // namespace pgtorii::routing
