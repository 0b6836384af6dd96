#include "routing/sql/plpgsql.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <initializer_list>
#include <span>
#include <utility>

namespace pgtorii::routing {

namespace {

using word_list = std::initializer_list<std::string_view>;

/// A run of tokens that is consumed from its start.
class token_run {
public:
    explicit token_run(std::span<const token> tokens) : tokens_(tokens) {}

    std::span<const token> tokens() const { return tokens_; }
    bool is_empty() const { return tokens_.empty(); }
    bool has_name_at(std::size_t position) const
    {
        if (position >= tokens_.size()) return false;
        const auto kind = tokens_[position].kind;
        return kind == token_kind::word || kind == token_kind::quoted_word ||
               kind == token_kind::parameter;
    }
    bool has(word_list words, std::size_t position = 0) const
    {
        return position < tokens_.size() &&
               std::ranges::any_of(
                   words,
                   [&](std::string_view each) {
                       return equals_ignoring_case(tokens_[position].text, each);
                   });
    }
    token_run take(std::size_t count)
    {
        const auto taken = tokens_.first(std::min(count, tokens_.size()));
        tokens_ = tokens_.subspan(taken.size());
        return token_run{taken};
    }
    bool skip(word_list words) { return has(words) && !take(1).is_empty(); }

    /// Takes all tokens before the first of `ends` that is neither in brackets nor a field.
    token_run take_until(word_list ends)
    {
        std::size_t count = 0;
        for (int depth = 0; count < tokens_.size(); ++count) {
            const bool is_field = count > 0 && has_name_at(count) && has({"."}, count - 1);
            if (depth == 0 && !is_field && has(ends, count)) break;
            if (has({"(", "["}, count)) ++depth;
            if (has({")", "]"}, count)) --depth;
        }
        return take(count);
    }
    /// Returns the number of tokens in the name a.b.c at the start.
    std::size_t name_length() const
    {
        std::size_t count = has_name_at(0) ? 1 : 0;
        while (count > 0 && has({"."}, count) && has_name_at(count + 1)) count += 2;
        return count;
    }
    /// Returns the source from the first token to the last.
    std::string text() const
    {
        if (tokens_.empty()) return {};
        const char* const first = tokens_.front().text.data();
        return {first, tokens_.back().text.data() + tokens_.back().text.size()};
    }

private:
    std::span<const token> tokens_;
};

/// Reads statements in sequence. Nesting does not matter, since every branch counts.
class plpgsql_splitter {
public:
    explicit plpgsql_splitter(std::span<const token> tokens) : rest_(tokens) {}

    std::optional<plpgsql_parts> split()
    {
        while (rest_.skip({"#"})) rest_.take(2);  // #variable_conflict use_column
        if (!rest_.has({"<<", "declare", "begin"})) return std::nullopt;
        while (!rest_.is_empty()) read_next();
        return is_valid_ ? std::optional{std::move(parts_)} : std::nullopt;
    }

private:
    token_run take_through(std::string_view end)
    {
        const auto taken = rest_.take_until({end, ";"});
        is_valid_ &= rest_.skip({end});
        return taken;
    }

    void add_expression(const token_run& expression)
    {
        if (!expression.is_empty()) parts_.statements.push_back("SELECT " + expression.text());
    }

    void add_query(token_run query)
    {
        if (!query.skip({"execute"})) return parts_.statements.push_back(query.text());
        const auto command = query.take_until({"into", "using"});
        auto dynamic = evaluate_dynamic_sql(command.tokens());
        if (!dynamic || !dynamic->builders.empty()) add_expression(command);
        if (dynamic)
            parts_.dynamic_statements.push_back(*std::move(dynamic));
        else
            parts_.has_hidden_sql = true;
        query.take_until({"using"});
        if (query.skip({"using"})) add_expression(query.take_until({"into"}));
    }

    /// Reads the arguments of a cursor, which may be named, as those of a harmless function.
    void add_arguments(const token_run& list)
    {
        if (!list.is_empty())
            parts_.statements.push_back("SELECT pg_catalog.num_nulls" + list.text());
    }

    void add_type(token_run type)
    {
        auto name = type.take_until({"%"});
        // For table.column%TYPE, use the table's row type, which includes the column's type.
        if (type.has({"type"}, 1)) {
            if (name.name_length() < 3) return;
            name = name.take(name.name_length() - 2);
        }
        parts_.statements.push_back("SELECT NULL::" + name.text());
    }

    void read_declaration(token_run line)
    {
        line.take(1);
        if (line.has({"alias"}) && line.has({"for"}, 1)) return;
        line.skip({"no"});
        line.skip({"scroll"});
        if (!line.skip({"cursor"})) {
            line.skip({"constant"});
            add_type(line.take_until({"collate", "not", ":=", "=", "default"}));
            line.take_until({":=", "=", "default"});
            line.take(1);
            return add_expression(line);
        }
        while (line.skip({"(", ","})) {
            line.take(1);
            add_type(line.take_until({",", ")"}));
        }
        line.skip({")"});
        is_valid_ &= line.skip({"for", "is"});
        add_query(line);
    }

    void read_for(token_run head)
    {
        head.take_until({"in"});
        head.take(1);
        auto range = head;
        auto lower = range.take_until({".."});
        if (range.skip({".."})) {
            lower.skip({"reverse"});
            add_expression(lower);
            add_expression(range.take_until({"by"}));
            range.take(1);
            return add_expression(range);
        }
        const bool is_query = head.has({"select", "values", "execute", "explain", "("});
        auto arguments = head;
        arguments.take(arguments.name_length());
        if (!is_query && (arguments.is_empty() || arguments.has({"("})))
            return add_arguments(arguments);
        add_query(head);
    }

    void read_raise(token_run line)
    {
        line.take_until({",", "using"});  // the level, and a condition or a format string
        while (line.skip({","})) add_expression(line.take_until({",", "using"}));
        while (line.skip({"using", ","})) {
            line.take(2);
            add_expression(line.take_until({","}));
        }
    }

    void read_open(token_run line)
    {
        parts_.opens_cursor = true;
        line.take(line.name_length());
        line.skip({"no"});
        line.skip({"scroll"});
        if (line.skip({"for"}))
            add_query(line);
        else
            add_arguments(line);
    }

    /// Removes the INTO clause and its variables, which may appear anywhere.
    void read_sql(token_run line)
    {
        auto scan = line;
        for (std::size_t count = 1; !scan.is_empty(); ++count) {
            const bool names_table = scan.take(1).has({"insert", "merge", "."});
            if (names_table || !scan.skip({"into"})) continue;
            scan.skip({"strict"});
            scan.take(scan.name_length());
            while (scan.skip({","})) scan.take(scan.name_length());
            return parts_.statements.push_back(line.take(count).text() + ' ' + scan.text());
        }
        parts_.statements.push_back(line.text());
    }

    /// Reads a statement that ends with a semicolon.
    void read_simple(token_run line)
    {
        if (line.has({":=", "=", "["}, line.name_length())) {
            add_expression(line.take_until({":=", "="}));  // the target may have subscripts
            line.take(1);
            add_expression(line);
        } else if (line.skip({"return"})) {
            if ((line.has_name_at(1) || line.has({"("}, 1)) && line.skip({"query"}))
                return add_query(line);
            if (!line.has({"."}, 1)) line.skip({"next"});
            add_expression(line);
        } else if (line.skip({"perform", "assert"})) {
            add_expression(line);
        } else if (line.skip({"exit", "continue"})) {
            line.take_until({"when"});
            line.take(1);
            add_expression(line);
        } else if (line.skip({"fetch", "move"})) {
            line.skip({"absolute", "relative", "forward", "backward"});
            add_expression(line.take_until({"from", "in", "into"}));
        } else if (line.skip({"raise"})) {
            read_raise(line);
        } else if (line.skip({"open"})) {
            read_open(line);
        } else if (line.has({"execute"})) {
            add_query(line);
        } else if (line.has({"get"})) {
            line.take_until({"["});  // PostgreSQL 13 allows subscripts here
            is_valid_ &= line.is_empty();
        } else if (!line.has({"null", "close"})) {
            read_sql(line);
        }
    }

    void read_next()
    {
        // A variable may be named like an unreserved keyword.
        const bool is_assignment = rest_.has({":=", "=", "[", "."}, 1);
        if (rest_.skip({"<<"})) {
            rest_.take(1);
            is_valid_ &= rest_.skip({">>"});
        } else if (rest_.has({"declare", "begin"})) {
            is_declaring_ = rest_.take(1).has({"declare"});
        } else if (is_declaring_) {
            read_declaration(take_through(";"));
        } else if (is_assignment || !read_control()) {
            read_simple(take_through(";"));
        }
    }

    bool read_control()
    {
        if (rest_.skip({"if", "elsif", "elseif", "when"})) {
            // The conditions of a handler read as an expression, too: SQLSTATE '22012' OR others.
            add_expression(take_through("then"));
        } else if (rest_.skip({"case"})) {
            const auto value = rest_.take_until({"when"});
            add_expression(value);
            if (!value.is_empty()) parts_.statements.emplace_back("SELECT NULL = NULL");
        } else if (rest_.skip({"while"})) {
            add_expression(take_through("loop"));
        } else if (rest_.skip({"for"})) {
            read_for(take_through("loop"));
        } else if (rest_.skip({"foreach"})) {
            take_through("in");
            is_valid_ &= rest_.skip({"array"});
            add_expression(take_through("loop"));
        } else if (rest_.skip({"end"})) {
            rest_.skip({"if", "case", "loop"});
            rest_.take(rest_.name_length());
            is_valid_ &= rest_.is_empty() || rest_.skip({";"});
        } else {
            return rest_.skip({"else", "loop", "exception"});
        }
        return true;
    }

    token_run rest_;
    plpgsql_parts parts_;
    bool is_declaring_ = false;
    bool is_valid_ = true;
};

/// Returns the tokens of a text, with := and .. as one each, and strings with their prefix.
std::vector<token> plpgsql_tokens(std::string_view source)
{
    std::vector<token> tokens;
    lexer scanner{source};
    std::size_t last_end = 0;
    for (auto next = scanner.next(); next.kind != token_kind::end; next = scanner.next()) {
        if (next.kind == token_kind::open_quote) return {};
        const auto at = static_cast<std::size_t>(next.text.data() - source.data());
        const auto pair = source.substr(at, 2);
        if (pair == ":=" || pair == "..") {
            next = {token_kind::punctuation, pair};
            scanner = lexer{source.substr(at + pair.size())};
        } else if (next.kind == token_kind::string || next.kind == token_kind::quoted_word) {
            auto start = at;
            while (start > last_end &&
                   (is_word_start(source[start - 1]) || source[start - 1] == '&'))
                --start;
            next.text = source.substr(start, at - start + next.text.size());
        }
        last_end = static_cast<std::size_t>(next.text.data() - source.data()) + next.text.size();
        tokens.push_back(next);
    }
    return tokens;
}

}  // namespace

std::optional<plpgsql_parts> split_plpgsql(std::string_view source)
{
    const auto tokens = plpgsql_tokens(source);
    return plpgsql_splitter{tokens}.split();
}

}  // namespace pgtorii::routing
