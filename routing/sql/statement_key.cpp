#include "routing/sql/statement_key.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/plain_run.hpp"

#include <algorithm>
#include <array>
#include <span>

namespace pgtorii::routing {

namespace {

/// Removes the blanks and the emptied comments at the end of a part of a key.
std::string_view without_trailing_space(std::string_view key)
{
    for (;;) {
        while (!key.empty() && is_blank(key.back())) key.remove_suffix(1);
        if (!key.ends_with("--") && !key.ends_with("/**/")) return key;
        key.remove_suffix(key.back() == '-' ? 2 : 4);
    }
}

}  // namespace

/// Writes one key. The text from `copied_` to `at_` is to be copied as it is. The functions that
/// take a token return false if the text can have no key.
class statement_key::scanner {
public:
    scanner(statement_key& owner, std::string_view sql, omission omitted)
        : owner_(owner),
          key_(owner.key_),
          sql_(sql),
          keeps_data_(omitted == omission::comments)
    {
    }

    bool take_text()
    {
        if (!take_tokens<false>()) return false;
        copy();
        return true;
    }

private:
    static constexpr auto none = std::string_view::npos;
    static constexpr std::size_t semicolon_count_max = 10'000;

    enum class list_kind : std::uint8_t { not_a_list, in, array, array_rows, values };

    struct constant {
        std::size_t end = none;        ///< None: it is malformed.
        std::string_view replacement;  ///< Empty: it must stay as it is.
    };
    struct item_span {
        std::size_t start;
        std::size_t length;
    };

    char byte_at(std::size_t at) const { return at < sql_.size() ? sql_[at] : '\0'; }
    /// Returns a zero byte before the start of the text, where the offset wraps around.
    char byte_before(std::size_t count) const { return byte_at(at_ - count); }

    template <bool (*Test)(char)>
    std::size_t skip(std::size_t at) const
    {
        while (at < sql_.size() && Test(sql_[at])) ++at;
        return at;
    }

    std::size_t skip_blanks_and_comments(std::size_t at) const
    {
        for (;;) {
            at = skip<is_blank>(at);
            if (byte_at(at) != '-' && byte_at(at) != '/') return at;
            const auto end = comment_end(sql_, at);
            if (end == at || end == none) return at;
            at = end;
        }
    }

    std::string_view word_at(std::size_t at) const
    {
        return sql_.substr(at, skip<is_word_part>(at) - at);
    }

    void copy()
    {
        key_.append(sql_.data() + copied_, at_ - copied_);
        copied_ = at_;
    }

    void replace(std::size_t end, std::string_view replacement)
    {
        copy();
        key_.append(replacement);
        copied_ = at_ = end;
    }

    constant number_at(std::size_t start) const
    {
        const auto digits_end = skip<is_digit>(start);
        auto end = digits_end;
        if (byte_at(end) == '.') end = skip<is_digit>(end + 1);
        if (lower_case(byte_at(end)) == 'e') {
            end += byte_at(end + 1) == '+' || byte_at(end + 1) == '-' ? 2U : 1U;
            if (!is_digit(byte_at(end))) return {};
            end = skip<is_digit>(end);
        }
        if (is_word_part(byte_at(end)) || byte_at(end) == '.') return {};
        if (byte_at(start - 1) == '.')
            return byte_at(digits_end) == '.' ? constant{} : constant{end, "0"};
        // The grammar distinguishes the integers that fit 32 bits.
        constexpr std::string_view integer_max = "2147483647";
        while (digits_end - start > integer_max.size() && sql_[start] == '0') ++start;
        const auto digits = sql_.substr(start, digits_end - start);
        const bool fits = digits.size() < integer_max.size() ||
                          (digits.size() == integer_max.size() && digits <= integer_max);
        return {end, end == digits_end && fits ? "0" : "0.0"};
    }

    constant parameter_at(std::size_t start) const
    {
        constexpr std::size_t length_max = 10;
        const auto end = skip<is_digit>(start + 1);
        return end - start > length_max || is_word_part(byte_at(end)) ? constant{}
                                                                      : constant{end, "$1"};
    }

    constant string_at(std::size_t start, bool has_escapes) const
    {
        // The analysis looks for some settings in current_setting(). Other escapes may spell one.
        constexpr std::string_view harmless_escapes = "\\'\"bfnrt";
        constexpr std::size_t spelling_bytes_max = 300;
        bool is_legible = true;
        auto at = find_quote(sql_, start + 1, '\'', has_escapes);
        for (; at != none; at = find_quote(sql_, at + 2, '\'', has_escapes)) {
            if (sql_[at] == '\'' && byte_at(at + 1) != '\'') break;
            is_legible = is_legible && harmless_escapes.contains(byte_at(at + 1));
        }
        if (at == none) return {};
        const auto value = sql_.substr(start + 1, at - start - 1);
        const bool is_data =
            is_legible ? !is_server_setting(value) : value.size() > spelling_bytes_max;
        return {at + 1, is_data ? "''" : ""};
    }

    constant dollar_string_at(std::size_t start) const
    {
        auto tag_end = start + 1;
        while (is_word_start(byte_at(tag_end)) || is_digit(byte_at(tag_end))) ++tag_end;
        if (byte_at(tag_end++) != '$') return {};
        const auto tag = sql_.substr(start, tag_end - start);
        const auto closing = sql_.find(tag, tag_end);
        if (closing == none) return {};
        const auto end = closing + tag.size();
        // The dollar sign would pass for a part of that word, or of the string's prefix.
        if (is_word_part(byte_at(end)) || byte_at(end) == '\'') return {};
        return {end, is_server_setting(sql_.substr(tag_end, closing - tag_end)) ? "" : "$$$$"};
    }

    /// Returns the end of the unsigned constant or parameter with which an item begins, or none.
    /// As an item, it cannot be the argument of current_setting().
    std::size_t end_of_value(std::size_t start) const
    {
        const char first = byte_at(start);
        constant found;
        if (is_digit(first)) {
            found = number_at(start);
        } else if (first == '\'') {
            found = string_at(start, false);
        } else if (first == '$') {
            found = is_digit(byte_at(start + 1)) ? parameter_at(start) : dollar_string_at(start);
        } else if (lower_case(first) == 'e' && byte_at(start + 1) == '\'') {
            found = string_at(start + 1, true);
        } else if (const auto word = word_at(start); equals_ignoring_case(word, "null") ||
                                                     equals_ignoring_case(word, "true") ||
                                                     equals_ignoring_case(word, "false")) {
            return start + word.size();
        }
        return found.end;
    }

    bool take_constant(const constant& found)
    {
        if (found.end == none) return false;
        if (keeps_data_ || found.replacement.empty()) {
            at_ = found.end;
        } else {
            replace(found.end, found.replacement);
            ++owner_.omitted_count_;
        }
        return true;
    }

    bool take_string()
    {
        const bool is_continuation = at_ == continuation_;
        const char prefix = is_word_part(byte_before(2)) ? '\0' : lower_case(byte_before(1));
        if (!is_continuation) has_escapes_ = prefix == 'e';
        auto found = string_at(at_, has_escapes_);
        if (found.end == none) return false;
        const auto next = skip_blanks_and_comments(found.end);
        const bool is_continued = byte_at(next) == '\'';
        if (is_continued) continuation_ = next;
        const bool is_unicode = byte_before(1) == '&' && lower_case(byte_before(2)) == 'u';
        if (is_continuation || is_continued || is_unicode || prefix == 'b' || prefix == 'x')
            found.replacement = {};
        return take_constant(found);
    }

    bool take_dollar_sign()
    {
        if (!is_word_part(byte_before(1)))
            return take_constant(is_digit(byte_at(at_ + 1)) ? parameter_at(at_)
                                                            : dollar_string_at(at_));
        ++at_;
        return true;
    }

    bool take_comment_or_operator()
    {
        const auto end = comment_end(sql_, at_);
        if (end == none) return false;
        if (end == at_)
            ++at_;
        else
            replace(end, sql_[at_] == '-' ? "--" : "/**/");
        return true;
    }

    /// Returns true if a query, perhaps in parentheses, begins at `at`.
    bool begins_query(std::size_t at) const
    {
        for (at = skip_blanks_and_comments(at); byte_at(at) == '(';)
            at = skip_blanks_and_comments(at + 1);
        const auto word = word_at(at);
        return equals_ignoring_case(word, "select") || equals_ignoring_case(word, "with") ||
               equals_ignoring_case(word, "values") || equals_ignoring_case(word, "table");
    }

    /// Classifies the bracket at `at_`. If a keyword is really a name here, either a constant
    /// cannot follow the bracket, or the items are the arguments of a function.
    list_kind list_at_bracket() const
    {
        auto before = without_trailing_space(sql_.substr(copied_, at_ - copied_));
        if (before.empty()) before = without_trailing_space(key_);
        auto start = before.size();
        while (start > 0 && is_word_part(before[start - 1])) --start;
        const auto word = before.substr(start);
        if (sql_[at_] == '[') {
            const bool is_row = before.ends_with('[');
            if (!is_row && !equals_ignoring_case(word, "array")) return list_kind::not_a_list;
            const char first = byte_at(skip_blanks_and_comments(at_ + 1));
            if (first == '[' || first == ']') return list_kind::not_a_list;
            return is_row ? list_kind::array_rows : list_kind::array;
        }
        if (equals_ignoring_case(word, "in"))
            return begins_query(at_ + 1) ? list_kind::not_a_list : list_kind::in;
        if (!equals_ignoring_case(word, "values")) return list_kind::not_a_list;
        // What follows the function s.values() is no further row.
        before = without_trailing_space(before.substr(0, start));
        if (before.empty()) before = without_trailing_space(key_);
        return before.ends_with('.') ? list_kind::not_a_list : list_kind::values;
    }

    /// Takes an item up to the comma or bracket after it, and leaves it in the key unless it is a
    /// constant, or equal to one of `kept`.
    bool take_item(std::span<item_span> kept, std::size_t& kept_count)
    {
        at_ = skip_blanks_and_comments(at_);
        // The grammar folds a sign into its number, except in -1::int.
        const bool has_sign = byte_at(at_) == '-' && is_digit(byte_at(at_ + 1));
        const auto value_end = end_of_value(at_ + (has_sign ? 1U : 0U));
        const auto next = value_end == none ? none : skip_blanks_and_comments(value_end);
        if (const char c = byte_at(next); c == ',' || c == ')' || c == ']') {
            at_ = next;
            return true;
        }
        const auto start = key_.size();
        key_ += ',';
        if (!has_sign && byte_at(next) == ':' && byte_at(next + 1) == ':') {
            key_ += '0';
            at_ = next;
        }
        copied_ = at_;
        if (!take_tokens<true>()) return false;
        copy();
        key_.resize(without_trailing_space(key_).size());
        const std::string_view all{key_};
        const auto is_repeated = [&](const item_span& each) {
            return all.substr(each.start, each.length) == all.substr(start);
        };
        if (std::ranges::any_of(kept.first(kept_count), is_repeated))
            key_.resize(start);
        else if (kept_count < kept.size())
            kept[kept_count++] = {start, all.size() - start};
        return true;
    }

    /// Steps from the end of a row into the next one, if there is one.
    bool enter_next_row(char opening)
    {
        const auto comma = skip_blanks_and_comments(at_ + 1);
        if (byte_at(comma) != ',') return false;
        const auto bracket = skip_blanks_and_comments(comma + 1);
        if (byte_at(bracket) != opening) return false;
        at_ = bracket + 1;
        return true;
    }

    bool take_list(list_kind kind)
    {
        constexpr int depth_max = 32;
        if (++depth_ > depth_max) return false;
        ++owner_.omitted_count_;
        const char opening = sql_[at_++];
        const bool has_rows = kind == list_kind::values || kind == list_kind::array_rows;
        replace(at_, "0");
        std::array<item_span, 256> kept;  // NOLINT(*-member-init): only kept_count of them are read
        std::size_t kept_count = 0;
        for (;;) {
            if (!take_item(kept, kept_count)) return false;
            if (byte_at(at_) == ',')
                ++at_;
            else if (byte_at(at_) != (opening == '[' ? ']' : ')'))
                return false;
            else if (!has_rows || !enter_next_row(opening))
                break;
        }
        --depth_;
        copied_ = at_++;
        return true;
    }

    /// Takes tokens up to the end of the text or, `InList`, of an item.
    template <bool InList>
    bool take_tokens()
    {
        for (std::size_t open_brackets = 0;;) {
            const auto run = skip_plain_run<InList>(sql_, at_);
            at_ = run.end;
            if (key_.size() + (at_ - copied_) > owner_.bytes_max_) return false;
            if (run.ends_in_name) {
                at_ = sql_.find('"', at_);
                if (at_++ == none) return false;
                continue;
            }
            if (at_ == sql_.size()) return !InList;
            bool is_taken = true;
            switch (sql_[at_]) {
            case '\'': is_taken = take_string(); break;
            case '$': is_taken = take_dollar_sign(); break;
            case '-':
            case '/': is_taken = take_comment_or_operator(); break;
            case '(':
            case '[':
                if (const auto kind = keeps_data_ ? list_kind::not_a_list : list_at_bracket();
                    kind != list_kind::not_a_list) {
                    is_taken = take_list(kind);
                    break;
                }
                ++open_brackets;
                ++at_;
                break;
            case ')':
            case ']':
            case ',':
                if (open_brackets == 0) return true;
                open_brackets -= sql_[at_++] == ',' ? 0U : 1U;
                break;
            case ';':
                if (InList || owner_.semicolons_.size() == semicolon_count_max) return false;
                owner_.semicolons_.push_back(
                    {at_, key_.size() + (at_ - copied_), owner_.omitted_count_});
                ++at_;
                break;
            default: is_taken = take_constant(number_at(at_));
            }
            if (!is_taken) return false;
        }
    }

    statement_key& owner_;
    std::string& key_;
    std::string_view sql_;
    bool keeps_data_;
    std::size_t at_ = 0;
    std::size_t copied_ = 0;
    int depth_ = 0;                    // of lists
    std::size_t continuation_ = none;  // where the last string goes on
    bool has_escapes_ = false;         // of the last string
};

bool statement_key::make(std::string_view sql, omission omitted)
{
    key_.clear();
    semicolons_.clear();
    omitted_count_ = 0;
    return !sql.contains('\0') && scanner{*this, sql, omitted}.take_text();
}

std::vector<statement_key::part> statement_key::statements(std::string_view sql) const
{
    std::vector<part> found;
    found.reserve(semicolons_.size() + 1);
    semicolon start{0, 0, 0};
    const auto add_up_to = [&](const semicolon& end) {
        const auto key = text().substr(start.in_key, end.in_key - start.in_key);
        if (lexer{key}.next().kind != token_kind::end)
            found.push_back({sql.substr(start.in_text, end.in_text - start.in_text), key,
                             end.omitted_count > start.omitted_count});
        start = {end.in_text + 1, end.in_key + 1, end.omitted_count};
    };
    std::ranges::for_each(semicolons_, add_up_to);
    add_up_to({sql.size(), key_.size(), omitted_count_});
    return found;
}

std::string without_block_integers(std::string_view sql)
{
    constexpr std::size_t digit_count_max = 9;
    std::string key;
    std::size_t copied = 0;
    lexer command{sql};
    for (auto body = command.next(); body.kind != token_kind::end; body = command.next()) {
        if (body.kind != token_kind::string || !body.text.starts_with('$')) continue;
        const auto tag_bytes = body.text.find('$', 1) + 1;
        lexer code{body.text.substr(tag_bytes, body.text.size() - 2 * tag_bytes)};
        for (auto each = code.next(); each.kind != token_kind::end; each = code.next()) {
            const auto start = static_cast<std::size_t>(each.text.data() - sql.data());
            const auto end = start + each.text.size();
            if (each.text.size() > digit_count_max || !std::ranges::all_of(each.text, is_digit) ||
                is_word_part(sql[end]))
                continue;
            key.append(sql.substr(copied, start - copied)).push_back('0');
            copied = end;
        }
    }
    return key.append(sql.substr(copied));
}

}  // namespace pgtorii::routing
