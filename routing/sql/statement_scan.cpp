#include "routing/sql/statement_scan.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/text_outline.hpp"

namespace pgtorii::routing {

namespace {

constexpr std::size_t first_word_bytes_max = 16;
constexpr std::size_t tag_bytes_max = 256;

bool is_data_command(std::string_view word)
{
    return is_plain_start(word) || equals_ignoring_case(word, "begin") ||
           equals_ignoring_case(word, "start") || equals_ignoring_case(word, "commit") ||
           equals_ignoring_case(word, "end") || equals_ignoring_case(word, "rollback");
}

}  // namespace

void statement_scan::read(std::string_view part)
{
    if (is_at_end_) return;
    const auto end = part.find('\0');
    is_at_end_ = end != std::string_view::npos;
    part = part.substr(0, end);
    for (std::size_t i = 0; i < part.size(); ++i) {
        // Most of a long query is in strings, so skip directly to the next quote.
        if (state_ == scan_state::string && !is_escaped_) {
            i = find_quote(part, i, quote_, has_escapes_);
            if (i == std::string_view::npos) return;
        }
        take(part[i]);
    }
}

void statement_scan::take(char c)
{
    switch (state_) {
    case scan_state::code: return take_code(c);
    case scan_state::string:
        if (is_escaped_) {
            is_escaped_ = false;
        } else if (c == quote_) {
            state_ = scan_state::string_quote;
        } else {
            is_escaped_ = has_escapes_ && c == '\\';
        }
        return;
    case scan_state::string_quote:
        state_ = c == quote_ ? scan_state::string : scan_state::code;
        if (state_ == scan_state::code) take_code(c);
        return;
    case scan_state::tag: return take_tag(c);
    case scan_state::dollar_string:
        // Match the closing tag. A mismatch can restart only at a dollar sign, which occurs only at
        // the ends of a tag.
        tag_matched_ = c == tag_[tag_matched_] ? tag_matched_ + 1 : c == '$' ? 1 : 0;
        if (tag_matched_ == tag_.size()) state_ = scan_state::code;
        return;
    case scan_state::line_comment:
        if (c == '\n' || c == '\r') state_ = scan_state::code;
        return;
    case scan_state::block_comment: return take_block_comment(c);
    }
}

void statement_scan::take_code(char c)
{
    if (const char before = pending_; before != '\0') {
        pending_ = '\0';
        if (before == '-' && c == '-') {
            state_ = scan_state::line_comment;
            return;
        }
        if (before == '/' && c == '*') {
            state_ = scan_state::block_comment;
            comment_depth_ = 1;
            last_ = ' ';
            return;
        }
        note_token();
    }
    const bool is_in_word = word_size_ > 0 && is_word_part(c);
    if (is_in_word || is_word_start(c)) return note_word(c);
    if (c == '\'' || c == '"') begin_string(c);
    is_in_first_word_ = is_in_command_ = false;
    word_size_ = 0;
    if (c == '-' || c == '/') {
        pending_ = c;
    } else if (c == ';') {
        is_after_first_ = has_statement_;
        has_other_command_ |= is_in_statement_ && !is_data_command(command_);
        is_in_statement_ = false;
        command_.clear();
    } else if (!is_blank(c)) {
        note_token();
    }
    if (c == '$') {
        state_ = scan_state::tag;
        tag_ = c;
    }
}

void statement_scan::begin_string(char quote)
{
    state_ = scan_state::string;
    quote_ = quote;
    // A string that directly follows E'..' continues it, and so has backslash escapes too.
    const bool has_prefix = word_size_ == 1 && (last_ == 'e' || last_ == 'E');
    has_escapes_ = quote == '\'' && (has_prefix || has_escapes_);
}

void statement_scan::take_tag(char c)
{
    const bool is_named = tag_.size() > 1;
    if (c == '$' || is_word_start(c) || (is_named && is_digit(c))) {
        tag_ += c;
        if (c == '$') {
            state_ = scan_state::dollar_string;
            tag_matched_ = 0;
        }
        // A tag this long cannot be tracked, so assume the worst.
        is_multi_ = is_multi_ || tag_.size() > tag_bytes_max;
        has_other_command_ |= tag_.size() > tag_bytes_max;
        return;
    }
    // This was not a tag, but a dollar sign followed by a word.
    state_ = scan_state::code;
    word_size_ = tag_.size() - 1;
    last_ = tag_.back();
    take_code(c);
}

void statement_scan::take_block_comment(char c)
{
    const bool is_start = last_ == '/' && c == '*';
    const bool is_end = last_ == '*' && c == '/';
    last_ = is_start || is_end ? ' ' : c;
    if (is_start) ++comment_depth_;
    if (is_end && --comment_depth_ == 0) state_ = scan_state::code;
}

void statement_scan::note_word(char c)
{
    if (word_size_ == 0) {
        is_in_first_word_ = !has_statement_;
        is_in_command_ = !is_in_statement_;
        note_token();
    }
    if (is_in_first_word_ && first_word_.size() < first_word_bytes_max) first_word_ += c;
    if (is_in_command_ && command_.size() < first_word_bytes_max) command_ += c;
    ++word_size_;
    last_ = c;
}

void statement_scan::note_token()
{
    if (state_ != scan_state::string) has_escapes_ = false;
    is_multi_ = is_multi_ || is_after_first_;
    has_statement_ = is_in_statement_ = true;
}

bool statement_scan::has_only_data_statements() const
{
    return !has_other_command_ && (!is_in_statement_ || is_data_command(command_));
}

bool statement_scan::is_single() const
{
    const bool is_open = state_ == scan_state::string || state_ == scan_state::dollar_string ||
                         state_ == scan_state::block_comment;
    return !is_open && !is_multi_ && !(pending_ != '\0' && is_after_first_);
}

}  // namespace pgtorii::routing
