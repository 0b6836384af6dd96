#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::routing {

/// Reads a text that is too long to be kept, part by part, and tells whether it is a single
/// statement. By the rules of text_outline, standard_conforming_strings on.
class statement_scan {
public:
    /// The parts come in their order, cut anywhere. A zero byte ends the text.
    void read(std::string_view part);

    /// Whether all that was read is closed, and at most one statement.
    bool is_single() const;
    /// Returns true if each statement is a query, a data change, or the start or end of a
    /// transaction.
    bool has_only_data_statements() const;
    /// The first token, if it is an unquoted word. Of a long one the beginning.
    const std::string& first_word() const { return first_word_; }

private:
    enum class place : std::uint8_t {
        code,
        string,         // also a quoted name: quote_ ends it
        string_quote,   // behind a quote in it, which is its end or one of two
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

    place place_ = place::code;
    bool is_over_ = false;
    char pending_ = '\0';        // a dash or slash that may start a comment
    char last_ = ' ';            // of a word, or of a comment
    std::size_t word_size_ = 0;  // of the word that the last byte belongs to
    char quote_ = '\'';
    bool has_escapes_ = false;
    bool is_escaped_ = false;
    std::size_t comment_depth_ = 0;
    std::string tag_;
    std::size_t tag_matched_ = 0;

    bool has_statement_ = false;
    bool is_between_ = false;  // behind a semicolon that ends the first statement
    bool is_multi_ = false;
    bool is_in_first_word_ = false;
    std::string first_word_;
    std::string command_;  // the first word of the current statement
    bool is_in_command_ = false;
    bool is_in_statement_ = false;
    bool has_other_command_ = false;
};

}  // namespace pgtorii::routing
