#include "routing/sql/repetition.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/mixed_hash.hpp"
#include "routing/sql/text_outline.hpp"

#include <algorithm>
#include <functional>
#include <string_view>
#include <unordered_set>
#include <vector>

namespace pgtorii::routing {

namespace {

constexpr std::uint32_t segments_kept = 100;         // the limit on function arguments
constexpr std::uint32_t segments_not_compared = 50;  // short lists cost no memory

bool is_constant(const token& current)
{
    switch (current.kind) {
    case token_kind::string:
    case token_kind::number:
    case token_kind::parameter: return true;
    case token_kind::word:
        return equals_ignoring_case(current.text, "null") ||
               equals_ignoring_case(current.text, "true") ||
               equals_ignoring_case(current.text, "false") ||
               equals_ignoring_case(current.text, "default");
    default: return false;
    }
}

/// Returns true for functions whose constant arguments affect the analysis of the statement.
bool reads_constants(std::string_view word)
{
    return equals_ignoring_case(word, "set_config") ||
           equals_ignoring_case(word, "current_setting");
}

constexpr auto no_separator = std::string::npos;

/// The tokens from one separator up to the next. `shape` is a hash of these tokens that ignores the
/// values of constants.
struct segment {
    std::size_t separator = no_separator;
    std::uint64_t shape = 0;
    std::uint64_t last_part = 0;  // the shape of the last nested segment
    std::uint64_t tokens = 0;     // the number that remain after blanking
    std::uint32_t number = 0;     // the position in its list
};

/// Walks over the tokens with a stack of open lists. A list has items, and an item has terms
/// separated by OR, AND or set operations.
class repetition_finder {
public:
    explicit repetition_finder(std::string& sql) : sql_(sql) { open('\0'); }

    void take(const token& current)
    {
        const auto at = static_cast<std::size_t>(current.text.data() - sql_.data());
        if (current.kind == token_kind::punctuation) return take_punctuation(current.text[0], at);
        if (current.kind == token_kind::word && take_keyword(current.text, at)) return;
        auto& term = lists_.back().term;
        ++term.tokens;
        const bool is_sign = current.text == "-" || current.text == "+";
        if (is_sign && term.shape == 0) return;
        const bool is_any = is_constant(current) && !constants_matter_;
        add_shape(is_any ? 1 : std::hash<std::string_view>{}(current.text));
    }

    std::uint64_t finish()
    {
        while (lists_.size() > 1) close(sql_.size());
        end_item(sql_.size());
        return lists_.back().whole.tokens;
    }

private:
    struct list {
        char bracket = '\0';
        std::uint64_t id = 0;
        segment term;
        segment item;
        segment whole;
        std::uint32_t ranges = 0;  // BETWEENs without their AND
    };

    void add_shape(std::uint64_t more)
    {
        auto& shape = lists_.back().term.shape;
        shape = mixed_hash(shape, more);
    }

    void open(char bracket)
    {
        lists_.push_back({});
        lists_.back().bracket = bracket;
        lists_.back().id = ++last_id_;
    }

    void close(std::size_t at)
    {
        end_item(at);
        const auto done = lists_.back();
        lists_.pop_back();
        lists_.back().term.tokens += done.whole.tokens + 2;
        add_shape(static_cast<unsigned char>(done.bracket));
        add_shape(done.whole.shape);
    }

    /// Adds a finished segment to its parent, or blanks it out.
    void end(segment& done, segment& parent, std::size_t at)
    {
        const auto shape = mixed_hash(lists_.back().id, done.shape);
        const bool is_repeated =
            done.number > segments_not_compared && !shapes_.insert(shape).second;
        if (is_repeated && done.number > segments_kept && done.separator != no_separator) {
            std::fill(sql_.data() + done.separator, sql_.data() + at, ' ');
        } else {
            parent.tokens += done.tokens;
        }
        // Hash a run of equal shapes once, so that (1, 2) has the same shape as (1, 2, 3).
        if (shape != parent.last_part) parent.shape = mixed_hash(parent.shape, done.shape);
        parent.last_part = shape;
        done = {.number = done.number + 1};
    }

    void end_item(std::size_t at)
    {
        auto& ended = lists_.back();
        end(ended.term, ended.item, at);
        ended.term.number = 0;
        end(ended.item, ended.whole, at);
    }

    void begin_item(std::size_t at, bool is_removable)
    {
        end_item(at);
        auto& next = lists_.back();
        next.term.tokens = 1;
        if (is_removable) next.item.separator = at;
    }

    void begin_term(std::size_t at)
    {
        auto& current = lists_.back();
        end(current.term, current.item, at);
        current.term.tokens = 1;
        current.term.separator = at;
    }

    void take_punctuation(char c, std::size_t at)
    {
        const char opening_bracket = c == ')' ? '(' : c == ']' ? '[' : '\0';
        if (c == '(' || c == '[') {
            open(c);
        } else if (c == ',') {
            begin_item(at, true);
        } else if (c == ';') {
            begin_item(at, false);
            // Start a new list: each statement is analyzed separately, so it repeats nothing of
            // another.
            lists_.back().id = ++last_id_;
            lists_.back().item.number = 0;
            lists_.back().term.tokens = semicolon_weight;
        } else if (opening_bracket == '\0') {
            ++lists_.back().term.tokens;
            add_shape(static_cast<unsigned char>(c));
        } else if (lists_.size() > 1 && lists_.back().bracket == opening_bracket) {
            close(at);  // unmatched brackets are invalid SQL, and are ignored
        }
    }

    bool take_keyword(std::string_view word, std::size_t at)
    {
        const bool is_in_case = lists_.back().bracket == 'c';
        if (equals_ignoring_case(word, "case")) {
            open('c');
        } else if (equals_ignoring_case(word, "or") || is_set_operation(word) ||
                   (equals_ignoring_case(word, "and") && lists_.back().ranges == 0)) {
            begin_term(at);
        } else if (is_in_case && equals_ignoring_case(word, "end")) {
            close(at);
        } else if (is_in_case && equals_ignoring_case(word, "when")) {
            begin_item(at, true);
        } else if (is_in_case && equals_ignoring_case(word, "else")) {
            begin_item(at, false);
        } else {
            auto& ranges = lists_.back().ranges;
            if (equals_ignoring_case(word, "between")) ++ranges;
            if (equals_ignoring_case(word, "and")) --ranges;
            constants_matter_ = constants_matter_ || reads_constants(word);
            return false;
        }
        return true;
    }

    std::string& sql_;
    std::vector<list> lists_;
    std::unordered_set<std::uint64_t> shapes_;
    std::uint64_t last_id_ = 0;
    bool constants_matter_ = false;  // set_config or current_setting has occurred
};

}  // namespace

std::uint64_t blank_repetitions(std::string& sql)
{
    lexer tokens(sql);
    repetition_finder finder(sql);
    for (auto current = tokens.next(); current.kind != token_kind::end; current = tokens.next())
        finder.take(current);
    return finder.finish();
}

}  // namespace pgtorii::routing
