#include "routing/sql/dynamic_sql.hpp"

#include "core/base/ascii.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::routing {

namespace {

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
        return rest_.empty() ? std::optional{std::move(made_)} : std::nullopt;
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

    bool read_term() { return read_string(made_.text); }

    std::span<const token> rest_;
    dynamic_sql made_;
};

}  // namespace

std::optional<dynamic_sql> evaluate_dynamic_sql(std::span<const token> expression)
{
    return dynamic_sql_builder{expression}.build();
}

}  // namespace pgtorii::routing
