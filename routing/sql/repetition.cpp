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

bool is_constant(const token& now)
{
    switch (now.kind) {
    case token_kind::string:
    case token_kind::number:
    case token_kind::parameter: return true;
    case token_kind::word:
        return equals_ignoring_case(now.text, "null") || equals_ignoring_case(now.text, "true") ||
               equals_ignoring_case(now.text, "false") || equals_ignoring_case(now.text, "default");
    default: return false;
    }
}

/// Returns true for functions whose constant arguments affect the facts.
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

    void take(const token& now)
    {
        const auto at = static_cast<std::size_t>(now.text.data() - sql_.data());
        if (now.kind == token_kind::punctuation) return take_punctuation(now.text[0], at);
        if (now.kind == token_kind::word && take_keyword(now.text, at)) return;
        auto& term = lists_.back().term;
        ++term.tokens;
        const bool is_sign = now.text == "-" || now.text == "+";
        if (is_sign && term.shape == 0) return;
        const bool is_any = is_constant(now) && !constants_matter_;
        add_shape(is_any ? 1 : std::hash<std::string_view>{}(now.text));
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
    void end(segment& done, segment& of, std::size_t at)
    {
        const auto shape = mixed_hash(lists_.back().id, done.shape);
        const bool is_repeated =
            done.number > segments_not_compared && !shapes_.insert(shape).second;
        if (is_repeated && done.number > segments_kept && done.separator != no_separator) {
            std::fill(sql_.data() + done.separator, sql_.data() + at, ' ');
        } else {
            of.tokens += done.tokens;
        }
        // (1, 2) is like (1, 2, 3).
        if (shape != of.last_part) of.shape = mixed_hash(of.shape, done.shape);
        of.last_part = shape;
        done = {.number = done.number + 1};
    }

    void end_item(std::size_t at)
    {
        auto& ended = lists_.back();
        end(ended.term, ended.item, at);
        ended.term.number = 0;
        end(ended.item, ended.whole, at);
    }

    void begin_item(std::size_t at, bool may_go)
    {
        end_item(at);
        auto& next = lists_.back();
        next.term.tokens = 1;
        if (may_go) next.item.separator = at;
    }

    void begin_term(std::size_t at)
    {
        auto& now = lists_.back();
        end(now.term, now.item, at);
        now.term.tokens = 1;
        now.term.separator = at;
    }

    void take_punctuation(char c, std::size_t at)
    {
        const char open_one = c == ')' ? '(' : c == ']' ? '[' : '\0';
        if (c == '(' || c == '[') {
            open(c);
        } else if (c == ',') {
            begin_item(at, true);
        } else if (c == ';') {
            begin_item(at, false);
            // Each statement has facts of its own.
            lists_.back().id = ++last_id_;
            lists_.back().item.number = 0;
            lists_.back().term.tokens = semicolon_weight;
        } else if (open_one == '\0') {
            ++lists_.back().term.tokens;
            add_shape(static_cast<unsigned char>(c));
        } else if (lists_.size() > 1 && lists_.back().bracket == open_one) {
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
    bool constants_matter_ = false;
};

}  // namespace

std::uint64_t blank_repetitions(std::string& sql)
{
    lexer tokens(sql);
    repetition_finder finder(sql);
    for (auto now = tokens.next(); now.kind != token_kind::end; now = tokens.next())
        finder.take(now);
    return finder.finish();
}

}  // namespace pgtorii::routing
