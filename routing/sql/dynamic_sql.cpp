#include "routing/sql/dynamic_sql.hpp"

#include "core/base/ascii.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::routing {

namespace {

constexpr std::string_view computed_name_prefix = "%I";

/// Returns true if a character next to a quoted value cannot become a part of its token.
bool ends_quoted_value(char c)
{
    return is_blank(c) || std::string_view{"()[],.;:=<>+-*/|"}.contains(c);
}

/// Appends the value of a string constant. Returns false if it may have escapes, or is no text.
bool append_string_value(std::string_view constant, std::string& into)
{
    if (constant.contains('\\')) return false;
    if (constant.starts_with('$')) {
        const auto tag_bytes = constant.find('$', 1) + 1;
        into.append(constant.substr(tag_bytes, constant.size() - 2 * tag_bytes));
        return true;
    }
    if (lower_case(constant.front()) == 'e') constant.remove_prefix(1);
    if (!constant.starts_with('\'')) return false;
    for (std::size_t i = 1; i + 1 < constant.size(); i += constant[i] == '\'' ? 2 : 1)
        into.push_back(constant[i]);
    return true;
}

class dynamic_sql_builder {
public:
    explicit dynamic_sql_builder(std::span<const token> tokens) : rest_(tokens) {}

    std::optional<dynamic_sql> build()
    {
        for (bool has_term = true; has_term; has_term = skip_concatenation()) {
            // Parentheses change nothing, since the only operator is associative.
            while (skip("(")) {
            }
            if (!read_term()) return std::nullopt;
            while (skip(")")) {
            }
        }
        if (!rest_.empty() || !are_placeholders_tokens()) return std::nullopt;
        made_.has_placeholders = !placeholders_.empty();
        return std::move(made_);
    }

private:
    bool has_string() const { return !rest_.empty() && rest_.front().kind == token_kind::string; }

    bool skip(std::string_view text)
    {
        if (rest_.empty() || !equals_ignoring_case(rest_.front().text, text)) return false;
        rest_ = rest_.subspan(1);
        return true;
    }

    void add_builder(std::string name)
    {
        if (!std::ranges::contains(made_.builders, name)) made_.builders.push_back(std::move(name));
    }

    bool skip_concatenation()
    {
        if (!skip("||")) return false;
        add_builder("||");
        return true;
    }

    /// Reads a string constant, which may be continued on further lines.
    bool read_string(std::string& into)
    {
        if (!has_string()) return false;
        for (; has_string(); rest_ = rest_.subspan(1)) {
            if (!append_string_value(rest_.front().text, into)) return false;
        }
        return true;
    }

    void add_name()
    {
        // Each name differs, so that a WITH query is not taken for the relation of another one.
        add_placeholder('"' + std::string{computed_name_prefix} +
                        std::to_string(placeholders_.size()) + '"');
    }

    void add_literal() { add_placeholder("'?'"); }

    void add_placeholder(std::string_view text)
    {
        placeholders_.push_back({made_.text.size(), text.size()});
        made_.text.append(text);
    }

    /// Adds what format() makes of its first argument. The others only supply quoted values.
    bool add_formatted(std::string_view format)
    {
        for (auto at = format.find('%'); at != std::string_view::npos; at = format.find('%')) {
            made_.text.append(format.substr(0, at));
            format.remove_prefix(at + 1);
            const auto digit_count = format.find_first_not_of("0123456789");
            if (digit_count == std::string_view::npos) return false;
            if (digit_count > 0 && format[digit_count] == '$')
                format.remove_prefix(digit_count + 1);
            if (format.starts_with('I'))
                add_name();
            else if (format.starts_with('L'))
                add_literal();
            else if (format.starts_with('%') && digit_count == 0)
                made_.text.push_back('%');
            else
                return false;
            format.remove_prefix(1);
        }
        made_.text.append(format);
        return true;
    }

    bool read_format()
    {
        std::string format;
        for (bool has_term = true; has_term; has_term = skip_concatenation()) {
            if (!read_string(format)) return false;
        }
        return add_formatted(format) && (skip(")") || (skip(",") && skip_arguments()));
    }

    /// Skips the rest of a call, with its closing parenthesis.
    bool skip_arguments()
    {
        for (int depth = 1; !rest_.empty();) {
            const auto text = rest_.front().text;
            rest_ = rest_.subspan(1);
            if (text == "(") ++depth;
            if (text == ")" && --depth == 0) return true;
        }
        return false;
    }

    bool read_term()
    {
        if (has_string()) return read_string(made_.text);
        const bool is_qualified = skip("pg_catalog");
        if ((is_qualified && !skip(".")) || rest_.empty()) return false;
        const auto function = lower_case(rest_.front().text);
        if (!skip(function) || !skip("(")) return false;
        add_builder(is_qualified ? "pg_catalog." + function : function);
        if (function == "format") return read_format();
        if (function == "quote_ident")
            add_name();
        else if (function == "quote_literal" || function == "quote_nullable")
            add_literal();
        else
            return false;
        return skip_arguments();
    }

    /// Returns true if each placeholder is a token, and its value will be one too. Inside a string
    /// or a comment, or joined to a word, a quoted value could become code.
    bool are_placeholders_tokens() const
    {
        const std::string_view text = made_.text;
        lexer tokens{text};
        token previous;
        auto current = tokens.next();
        for (const auto [offset, size] : placeholders_) {
            while (current.kind != token_kind::end && current.text.data() < &text[offset])
                previous = std::exchange(current, tokens.next());
            const auto end = offset + size;
            // A literal may also continue a string, or choose the escape character of a name.
            if (current.text.data() != &text[offset] || current.text.size() != size ||
                offset == 0 || !ends_quoted_value(text[offset - 1]) ||
                (end < text.size() && !ends_quoted_value(text[end])) ||
                previous.kind == token_kind::string ||
                equals_ignoring_case(previous.text, "uescape"))
                return false;
        }
        return true;
    }

    struct placeholder {
        std::size_t offset;
        std::size_t size;
    };

    std::span<const token> rest_;
    dynamic_sql made_;
    std::vector<placeholder> placeholders_;
};

}  // namespace

bool is_computed_name(std::string_view name)
{
    return name.contains(computed_name_prefix);
}

std::optional<dynamic_sql> evaluate_dynamic_sql(std::span<const token> expression)
{
    return dynamic_sql_builder{expression}.build();
}

}  // namespace pgtorii::routing
