#include "routing/sql/literal_key.hpp"

#include "routing/sql/builtin_names.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>

namespace pgtorii::routing {

namespace {

enum class byte_class : std::uint8_t {
    plain,  // stands for itself, most often as part of a word
    letter_f,
    digit,
    quote,
    name_quote,
    dollar,
    dash,
    slash,
    dot,
    refused
};

constexpr std::array<byte_class, 256> make_classes()
{
    std::array<byte_class, 256> classes{};
    classes.fill(byte_class::refused);
    for (unsigned byte = ' '; byte < 0x7F; ++byte)
        classes[byte] = is_digit(static_cast<char>(byte)) ? byte_class::digit : byte_class::plain;
    classes['\t'] = classes['\n'] = classes['\r'] = byte_class::plain;
    classes['f'] = classes['F'] = byte_class::letter_f;
    classes['\''] = byte_class::quote;
    classes['"'] = byte_class::name_quote;
    classes['$'] = byte_class::dollar;
    classes['-'] = byte_class::dash;
    classes['/'] = byte_class::slash;
    classes['.'] = byte_class::dot;
    classes['\\'] = byte_class::refused;
    return classes;
}

constexpr auto classes = make_classes();

constexpr byte_class class_of(char c)
{
    return classes[static_cast<unsigned char>(c)];
}

constexpr bool is_plain(char c)
{
    return class_of(c) == byte_class::plain;
}

/// Excludes the vertical tab, which is white space only since PostgreSQL 16.
constexpr bool is_plain_blank(char c)
{
    return is_blank(c) && is_plain(c);
}

/// Returns a zero byte beyond the end.
char byte_at(std::string_view text, std::size_t at)
{
    return at < text.size() ? text[at] : '\0';
}

template <bool (*Test)(char)>
std::size_t skip_while(std::string_view text, std::size_t at)
{
    while (at < text.size() && Test(text[at])) ++at;
    return at;
}

constexpr std::size_t safe_digits = 9;  // fit 32 bits, whatever they are

// Each of the following functions returns the length of a part at the start of `rest`, or zero if
// that part is not there for certain.

std::size_t number_length(std::string_view rest, char& mark)
{
    const auto digits = skip_while<is_digit>(rest, 0);
    if (digits == 0) return 0;
    auto stop = digits;
    if (byte_at(rest, stop) == '.') stop = skip_while<is_digit>(rest, stop + 1);
    if (lower_case(byte_at(rest, stop)) == 'e') {
        ++stop;
        if (byte_at(rest, stop) == '+' || byte_at(rest, stop) == '-') ++stop;
        if (!is_digit(byte_at(rest, stop))) return 0;
        stop = skip_while<is_digit>(rest, stop);
    }
    if (is_word_part(byte_at(rest, stop)) || byte_at(rest, stop) == '.') return 0;
    bool is_integer = stop == digits;
    if (is_integer && digits > safe_digits) {
        // The lexer makes an integer of what fits 32 bits, whatever zeros stand in front.
        if (rest[0] == '0') return 0;
        is_integer = digits == 10 && rest.substr(0, digits) <= "2147483647";
    }
    mark = is_integer ? mark_integer : mark_number;
    return stop;
}

/// Bytes beyond ASCII are fine here: the lexer skips them one by one.
std::size_t string_length(std::string_view rest)
{
    if (!rest.starts_with('\'')) return 0;
    for (std::size_t i = 1; i < rest.size() && rest[i] != '\\' && rest[i] != '\0'; ++i) {
        if (rest[i] != '\'') continue;
        // current_setting() of a server's setting has other facts than that of another name.
        if (byte_at(rest, i + 1) != '\'')
            return is_server_setting(rest.substr(1, i - 1)) ? 0 : i + 1;
        ++i;
    }
    return 0;
}

std::size_t parameter_length(std::string_view rest)
{
    if (!rest.starts_with('$')) return 0;
    const auto stop = skip_while<is_digit>(rest, 1);
    return stop > 1 && stop <= 1 + safe_digits && !is_word_part(byte_at(rest, stop)) ? stop : 0;
}

std::size_t comment_length(std::string_view rest)
{
    const auto end = comment_end(rest, 0);
    constexpr auto none = std::string_view::npos;
    return end != none && rest.substr(0, end).find('\0') == none ? end : 0;
}

std::size_t list_item_length(std::string_view rest)
{
    if (rest.starts_with('\'')) return string_length(rest);
    if (rest.starts_with('$')) return parameter_length(rest);
    const std::size_t sign = rest.starts_with('-') ? 1 : 0;
    char mark = 0;
    const auto length = number_length(rest.substr(sign), mark);
    return length == 0 ? 0 : sign + length;
}

/// Constants and parameters up to a closing parenthesis, either bare or all with the same cast
/// ($1::uuid). The length excludes the last cast, which therefore stays in the key.
std::size_t list_length(std::string_view rest, std::size_t& list_tokens)
{
    std::string_view first_cast;
    std::size_t tokens = 0;
    for (std::size_t at = 0;; at = skip_while<is_plain_blank>(rest, at + 1)) {
        const auto end = at + list_item_length(rest.substr(at));
        if (end == at) return 0;
        const bool has_sign = rest[at] == '-';
        const bool has_cast = rest.substr(end, 2) == "::" && is_word_start(byte_at(rest, end + 2));
        const auto cast =
            rest.substr(end, has_cast ? skip_while<is_word_part>(rest, end + 2) - end : 0);
        if (at == 0) first_cast = cast;
        // The grammar folds the sign into the number, except in -1::int, where it is an operator.
        if (cast != first_cast || (has_sign && has_cast)) return 0;
        tokens += 2U + (has_sign ? 1U : 0U) + (has_cast ? 3U : 0U);
        at = skip_while<is_plain_blank>(rest, end + cast.size());
        if (byte_at(rest, at) == ',') continue;
        if (byte_at(rest, at) != ')') return 0;
        list_tokens += tokens;
        return end;
    }
}

/// Steps over the text; every take_ function returns false for "refuse the whole text".
class key_writer {
public:
    key_writer(std::string_view sql, char* out)
        : begin_(sql.data()),
          at_(begin_),
          end_(begin_ + sql.size()),
          start_(out),
          out_(out)
    {
    }

    bool write(std::size_t bytes_max)
    {
        for (copy_plain(); at_ != end_; copy_plain()) {
            if (size() > bytes_max || !take()) return false;
        }
        return size() <= bytes_max && list_tokens_ <= list_tokens_max;
    }
    std::size_t size() const { return static_cast<std::size_t>(out_ - start_); }

private:
    char peek(std::ptrdiff_t ahead) const { return end_ - at_ > ahead ? at_[ahead] : '\0'; }
    std::string_view rest() const { return {at_, end_}; }
    bool replace(char mark, std::size_t length)
    {
        if (length == 0) return false;
        at_ += length;
        *out_++ = mark;
        return true;
    }
    void copy_to(const char* stop)
    {
        while (at_ != stop) *out_++ = *at_++;
    }

    /// What is right before, in the text.
    bool is_in_word() const { return at_ != begin_ && is_word_part(at_[-1]); }

    /// The way of most bytes, by fours.
    void copy_plain()
    {
        const char* at = at_;
        char* out = out_;
        for (; end_ - at >= 4; at += 4, out += 4) {
            // One branch for all of them.
            static_assert(static_cast<unsigned>(byte_class::plain) == 0);
            unsigned others = 0;
            for (int i = 0; i < 4; ++i) others |= static_cast<unsigned>(class_of(at[i]));
            if (others != 0) break;
            std::memcpy(out, at, 4);
        }
        while (at != end_ && is_plain(*at)) *out++ = *at++;
        at_ = at;
        out_ = out;
    }

    bool take()
    {
        switch (class_of(*at_)) {
        case byte_class::letter_f:
            if (is_float()) return false;
            break;
        case byte_class::digit:
            if (is_in_word()) break;
            return replaces_list() || take_number();
        case byte_class::quote: return replaces_list() || take_string();
        case byte_class::name_quote: return !is_prefixed() && take_name();
        case byte_class::dollar:
            if (is_in_word()) break;
            return replaces_list() || take_parameter();
        case byte_class::dash:
            if (peek(1) == '-') return replace(mark_line_comment, comment_length(rest()));
            if (replaces_list()) return true;
            break;
        case byte_class::slash:
            if (peek(1) == '*') return replace(mark_block_comment, comment_length(rest()));
            break;
        case byte_class::dot:
            if (is_digit(peek(1))) return false;
            break;
        case byte_class::plain: break;
        case byte_class::refused: return false;
        }
        *out_++ = *at_++;
        return true;
    }

    /// float(n) is one of two types, by n.
    bool is_float() const
    {
        constexpr std::string_view tail = "loat";
        for (std::size_t i = 0; i < tail.size(); ++i) {
            // Lower case by one bit: what is no letter fails to compare.
            if ((peek(static_cast<std::ptrdiff_t>(i) + 1) | 0x20) != tail[i]) return false;
        }
        return !is_in_word() && !is_word_part(peek(5));
    }

    /// E'..', B'..', U&'..', U&"..": a quote behind a word or behind its "&" may be no plain one.
    bool is_prefixed() const
    {
        if (is_in_word()) return true;
        return at_ - begin_ >= 2 && at_[-1] == '&' && is_word_part(at_[-2]);
    }

    /// Returns the part of the key before `end`, without its trailing blanks and comments.
    std::string_view written_before(const char* end) const
    {
        const auto is_space = [](char c) {
            return is_blank(c) || c == mark_block_comment || c == mark_line_comment;
        };
        while (end != start_ && is_space(end[-1])) --end;
        return {start_, end};
    }

    /// Returns false, and changes nothing, unless an IN list starts here.
    bool replaces_list()
    {
        auto before = written_before(out_);
        if (!before.ends_with('(')) return false;
        before = written_before(&before.back());
        const auto length = before.size();
        return length > 2 && equals_ignoring_case(before.substr(length - 2), "in") &&
               !is_word_part(before[length - 3]) &&
               replace(mark_list, list_length(rest(), list_tokens_));
    }

    bool take_number()
    {
        char mark = 0;
        const auto length = number_length(rest(), mark);
        return replace(mark, length);
    }

    bool take_string()
    {
        // A string may continue on the next line, also after a comment.
        return !is_prefixed() && !written_before(out_).ends_with(mark_string) &&
               replace(mark_string, string_length(rest()));
    }

    bool take_name()
    {
        for (const char* stop = at_ + 1; stop != end_; ++stop) {
            if (*stop == '"') {
                copy_to(stop + 1);
                return true;
            }
            if (*stop < ' ' || *stop == '\x7F' || *stop == '\\' || is_high(*stop)) return false;
        }
        return false;
    }

    bool take_parameter()
    {
        const auto length = parameter_length(rest());
        if (list_tokens_ > 0) return replace(mark_parameter, length);
        copy_to(at_ + length);
        return length > 0;
    }

    const char* begin_;
    const char* at_;
    const char* end_;
    const char* start_;  // of the key
    char* out_;
    std::size_t list_tokens_ = 0;
};

}  // namespace

std::size_t marked_length(char mark, std::string_view rest, std::size_t& list_tokens)
{
    if (mark == mark_integer) {
        // The most frequent case. The caller compares what follows with the key.
        if (const auto digits = skip_while<is_digit>(rest, 0); digits <= safe_digits) return digits;
    }
    switch (mark) {
    case mark_string: return string_length(rest);
    case mark_list: return list_length(rest, list_tokens);
    case mark_parameter: return parameter_length(rest);
    case mark_block_comment: return rest[0] == '/' ? comment_length(rest) : 0;
    case mark_line_comment: return rest[0] == '-' ? comment_length(rest) : 0;
    default: break;
    }
    char found = 0;
    const auto length = number_length(rest, found);
    return found == mark ? length : 0;
}

bool make_literal_key(std::string_view sql, std::string& key, std::size_t bytes_max)
{
    key.resize(sql.size());  // no key is longer than its text
    key_writer writer(sql, key.data());
    if (!writer.write(bytes_max)) return false;
    key.resize(writer.size());
    return true;
}

bool make_comment_key(std::string_view sql, std::string& key)
{
    constexpr auto none = std::string_view::npos;
    if (sql.find("/*") == none && sql.find("--") == none) return false;
    if (std::ranges::any_of(sql, [](char c) { return c == '\0' || is_mark(c); })) return false;
    key.assign(sql);
    blank_comments(key, mark_block_comment, mark_line_comment);
    return key != sql;
}

void shorten_comments(std::string& key)
{
    const auto repeats = [](char left, char right) { return left == right && is_mark(left); };
    key.erase(std::unique(key.begin(), key.end(), repeats), key.end());
}

}  // namespace pgtorii::routing
