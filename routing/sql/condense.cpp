#include "routing/sql/condense.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"

#include <utility>

namespace pgtorii::routing {

namespace {

/// Returns the length of the run "1, 2, 3," at the start of `rest`.
std::size_t integer_run_length(std::string_view rest)
{
    std::size_t length = 0;
    for (std::size_t at = 0; at < rest.size(); ++at) {
        if (rest[at] == ',')
            length = at + 1;
        else if (!is_digit(rest[at]) && rest[at] != ' ')
            break;
    }
    return length;
}

bool is_constant_item(std::string_view item)
{
    return item == "1 " || item == "'' " || item == "- 1 " || item == "$1 " ||
           equals_ignoring_case(item, "null ") || equals_ignoring_case(item, "true ") ||
           equals_ignoring_case(item, "false ");
}

/// Writes one statement, with a blank after each token.
class condenser {
public:
    std::size_t size() const { return out_.size(); }
    bool is_at_top() const { return lists_.size() == 1; }

    void add(const token& next)
    {
        const auto before = std::exchange(last_kind_, next.kind);
        switch (next.kind) {
        case token_kind::string:
            if (before != token_kind::string) out_ += "'' ";  // adjacent strings form one constant
            return;
        case token_kind::number: out_ += "1 "; return;
        case token_kind::parameter: out_ += "$1 "; return;
        default: break;
        }
        const char first = next.text.front();
        if ((first == ')' || first == ']') && !is_at_top()) {
            end_item();
            lists_.pop_back();
        }
        out_ += next.text;
        if (first != ':') out_ += ' ';  // :: and := are two tokens each
        if (first == '(' || first == '[') lists_.push_back({.item = out_.size()});
    }

    /// Returns true if the item before the comma was a constant, and has been dropped.
    bool add_comma()
    {
        last_kind_ = token_kind::punctuation;
        const bool is_dropped = end_item();
        auto& open = lists_.back();
        const bool is_constant =
            is_dropped && out_.size() - open.previous == 2 && out_[open.previous] == '1';
        out_ += ',';
        open.item = out_.size();
        return is_constant;
    }

    std::string finish()
    {
        end_item();
        lists_.front() = {};
        return std::exchange(out_, {});
    }

private:
    struct list {
        std::size_t item = 0;      // where the current item begins
        std::size_t previous = 0;  // where the last kept item begins
        std::size_t count = 0;
    };

    /// Returns true if it has dropped the item with the comma before it.
    bool end_item()
    {
        constexpr std::size_t kept_count = 4;  // the grammar may need up to four arguments
        auto& open = lists_.back();
        if (is_constant_item(std::string_view{out_}.substr(open.item))) {
            out_.resize(open.item);
            out_ += "1 ";
        }
        const std::string_view all{out_};
        if (++open.count > kept_count &&
            all.substr(open.previous, open.item - 1 - open.previous) == all.substr(open.item)) {
            out_.resize(open.item - 1);
            return true;
        }
        open.previous = open.item;
        return false;
    }

    std::string out_;
    std::vector<list> lists_{1, list{0, 0, 0}};
    token_kind last_kind_ = token_kind::end;
};

}  // namespace

std::vector<condensed_statement> condense(std::string_view sql, std::size_t bytes_max)
{
    std::vector<condensed_statement> statements;
    condenser current;
    std::size_t start = 0;
    lexer tokens{sql};
    for (auto next = tokens.next(); next.kind != token_kind::end; next = tokens.next()) {
        const auto at = static_cast<std::size_t>(next.text.data() - sql.data());
        const bool is_escaped =
            next.kind == token_kind::quoted_word && at > 0 && sql[at - 1] == '&';
        if (next.kind == token_kind::open_quote || is_escaped || current.size() > bytes_max)
            return {};
        if (next.text == ",") {
            if (current.add_comma())
                tokens = lexer{sql.substr(at + 1 + integer_run_length(sql.substr(at + 1)))};
        } else if (next.text != ";" || !current.is_at_top()) {
            current.add(next);
        } else {
            bytes_max -= current.size();
            if (current.size() > 0)
                statements.push_back({current.finish(), static_cast<std::uint32_t>(start),
                                      static_cast<std::uint32_t>(at - start)});
            start = at + 1;
        }
    }
    if (!current.is_at_top()) return {};
    if (current.size() > 0)
        statements.push_back({current.finish(), static_cast<std::uint32_t>(start), 0});
    return statements;
}

}  // namespace pgtorii::routing
