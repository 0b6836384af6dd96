#include "routing/sql/text_outline.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <array>
#include <vector>

namespace pgtorii::routing {

namespace {

template <std::size_t Count>
bool is_one_of(std::string_view word, const std::array<std::string_view, Count>& list)
{
    return std::any_of(list.begin(), list.end(),
                       [word](auto name) { return equals_ignoring_case(word, name); });
}

/// An upper bound of the height of the syntax tree. Whatever stands between two separators may
/// become a chain, so each of its tokens counts one and a bracket counts all that is in it;
/// separators (comma, AND, OR, arms of CASE, clauses of a query) part siblings, of which the
/// highest counts. Set operations and joins chain across separators.
class height_estimate {
public:
    height_estimate() { levels_.push_back({}); }

    void chain(std::uint32_t count) { levels_.back().element += count; }
    void link() { ++levels_.back().links; }
    void begin_range() { ++levels_.back().ranges; }
    /// The AND of a BETWEEN parts nothing: a BETWEEN 1 AND 2 IS NULL BETWEEN 1 AND 2 IS NULL ...
    void join_conditions()
    {
        auto& level = levels_.back();
        if (level.ranges == 0) return separate();
        --level.ranges;
        ++level.element;
    }
    void separate()
    {
        auto& level = levels_.back();
        level.highest = std::max(level.highest, level.element);
        level.element = 0;
    }
    void open(char bracket)
    {
        levels_.push_back({});
        levels_.back().bracket = bracket;
    }
    void close(char bracket)
    {
        // What CASE opened ends with its bracket, when a column is called "case".
        while (levels_.size() > 1 && levels_.back().bracket == 'c' && bracket != 'c') fold();
        if (levels_.size() > 1 && levels_.back().bracket == bracket) fold();
    }
    std::uint32_t total()
    {
        while (levels_.size() > 1) fold();
        separate();
        return levels_.back().highest + levels_.back().links;
    }

private:
    struct level {
        std::uint32_t element = 0;
        std::uint32_t highest = 0;
        std::uint32_t links = 0;
        std::uint32_t ranges = 0;  // BETWEENs without their AND
        char bracket = '\0';
    };

    void fold()
    {
        separate();
        const level done = levels_.back();
        levels_.pop_back();
        levels_.back().element += done.highest + done.links + 2;
    }

    std::vector<level> levels_;
};

// All of them are reserved words, which name nothing.
constexpr std::array<std::string_view, 9> separators{"or",    "when",   "then",  "else", "on",
                                                     "where", "having", "order", "limit"};

void weigh_word(std::string_view word, height_estimate& height)
{
    if (is_one_of(word, separators)) {
        height.separate();
    } else if (equals_ignoring_case(word, "and")) {
        height.join_conditions();
    } else if (equals_ignoring_case(word, "between")) {
        height.begin_range();
        height.chain(1);
    } else if (is_set_operation(word)) {
        height.separate();
        height.link();
    } else if (equals_ignoring_case(word, "join")) {
        height.link();
    } else if (equals_ignoring_case(word, "case")) {
        height.open('c');
    } else if (equals_ignoring_case(word, "end")) {
        height.close('c');
    } else {
        height.chain(1);
    }
}

void weigh_punctuation(char c, height_estimate& height)
{
    switch (c) {
    case '(':
    case '[': height.open(c); break;
    case ')': height.close('('); break;
    case ']': height.close('['); break;
    case ',':
    case ';': height.separate(); break;
    case '.': break;
    default: height.chain(1); break;
    }
}

void weigh(const token& now, bool is_name, height_estimate& height)
{
    if (now.kind == token_kind::word && !is_name) {
        weigh_word(now.text, height);
    } else if (now.kind == token_kind::punctuation) {
        weigh_punctuation(now.text[0], height);
    } else if (now.kind == token_kind::word || now.kind == token_kind::op) {
        height.chain(1);
    }
}

}  // namespace

bool is_set_operation(std::string_view word)
{
    constexpr std::array<std::string_view, 3> operations{"union", "intersect", "except"};
    return is_one_of(word, operations);
}

bool is_plain_start(std::string_view word)
{
    constexpr std::array<std::string_view, 7> starts{"select", "insert", "update", "delete",
                                                     "merge",  "with",   "values"};
    return is_one_of(word, starts);
}

text_outline outline(std::string_view sql, const analyze_limits& limits)
{
    text_outline found;
    lexer tokens(sql.substr(0, limits.scan_bytes_max));
    height_estimate height;
    std::uint64_t count = 0;
    bool has_statement = false;
    bool is_between = false;  // after a semicolon that ends the first statement
    bool is_multi = false;
    bool is_name = false;  // a.end and AS end name columns
    for (;;) {
        const token now = tokens.next();
        if (now.kind == token_kind::end || now.kind == token_kind::open_quote) {
            found.is_closed = now.kind == token_kind::end && sql.size() <= limits.scan_bytes_max;
            break;
        }
        if (count >= limits.scan_tokens_max) break;
        const bool is_semicolon = now.kind == token_kind::punctuation && now.text == ";";
        count += is_semicolon ? semicolon_weight : 1;
        // Inside brackets a semicolon ends nothing (CREATE RULE ... DO (a; b)); counting it is on
        // the safe side.
        if (is_semicolon) {
            is_between = has_statement;
        } else {
            if (!has_statement && now.kind == token_kind::word) found.first_word = now.text;
            is_multi = is_multi || is_between;
            has_statement = true;
        }
        if (sql.size() > limits.bytes_max) continue;  // only is_single is wanted
        weigh(now, is_name, height);
        is_name = now.text == "." || equals_ignoring_case(now.text, "as");
    }
    found.has_comment = tokens.has_comment();
    found.height = height.total();
    found.tokens = count;
    found.is_closed = found.is_closed && !sql.contains('\0');
    found.is_single = found.is_closed && !is_multi;
    found.is_bounded = sql.size() <= limits.bytes_max && found.height <= limits.height_max;
    return found;
}

}  // namespace pgtorii::routing
