#include "routing/catalog/function_text.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/builtin_functions.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <array>
#include <string>

namespace pgtorii::routing {

namespace {

/// Statements that may leave something, or run what no word tells. EXECUTE isn't among them: it
/// also stands behind RETURN QUERY and IN.
constexpr auto unclean_starts = std::to_array<std::string_view>(
    {"abort",    "alter",   "analyse", "analyze",    "checkpoint", "cluster",  "comment",
     "commit",   "copy",    "create",  "deallocate", "discard",    "do",       "drop",
     "explain",  "grant",   "import",  "listen",     "load",       "prepare",  "reassign",
     "refresh",  "reindex", "release", "reset",      "revoke",     "rollback", "savepoint",
     "security", "set",     "start",   "truncate",   "unlisten",   "vacuum"});
static_assert(std::ranges::is_sorted(unclean_starts));

/// Words behind which a statement begins, or an expression.
constexpr std::array<std::string_view, 4> openers{"begin", "else", "loop", "then"};

/// Builtin functions that write, or tell of the moment, and leave nothing behind their transaction.
constexpr auto passing_functions = std::to_array<std::string_view>(
    {"array_sample", "array_shuffle", "clock_timestamp", "gen_random_uuid", "pg_advisory_xact_lock",
     "pg_advisory_xact_lock_shared", "pg_current_xact_id", "pg_notify", "pg_sleep", "pg_sleep_for",
     "pg_sleep_until", "pg_try_advisory_xact_lock", "pg_try_advisory_xact_lock_shared", "random",
     "random_normal", "timeofday", "txid_current", "uuidv4", "uuidv7"});
static_assert(std::ranges::is_sorted(passing_functions));

/// Reserved words that functions are full of. They name nothing.
constexpr auto reserved_words = std::to_array<std::string_view>(
    {"all",   "and",   "as",  "asc",   "case",  "cast",  "default", "desc",      "distinct",
     "do",    "else",  "end", "false", "for",   "from",  "group",   "having",    "in",
     "into",  "limit", "not", "null",  "on",    "or",    "order",   "returning", "select",
     "table", "then",  "to",  "true",  "union", "using", "when",    "where",     "with"});
static_assert(std::ranges::is_sorted(reserved_words));

template <class Words>
bool is_among(const Words& words, std::string_view word)
{
    return std::ranges::binary_search(words, word);
}

/// A name as the catalog has it.
std::string name_of(const token& word)
{
    std::string name;
    if (word.kind == token_kind::quoted_word) {
        const auto inner = word.text.substr(1, word.text.size() - 2);
        for (std::size_t i = 0; i < inner.size(); ++i) {
            name.push_back(inner[i]);
            if (inner[i] == '"') ++i;  // the second of two
        }
        return name;
    }
    return lower_case(word.text);
}

class reader {
public:
    explicit reader(bool is_sql) : is_sql_(is_sql) {}

    /// False: the text is not clean.
    bool take(const token& now);
    bool takes_numbers() const { return takes_numbers_; }
    bool may_write() const { return may_write_; }
    std::vector<catalog_name> take_names();

private:
    bool take_word(const token& now);
    bool call();
    void add(const std::string& name);

    bool is_sql_;
    bool starts_ = true;         // a statement, here
    bool is_declaring_ = false;  // variables, up to the next BEGIN
    bool has_dot_ = false;       // just before this token, behind last_name_
    std::string last_name_;      // the token before this one, if it is a word
    std::string word_before_;    // the last word, whatever has come since
    bool takes_numbers_ = false;
    bool may_write_ = false;
    std::vector<catalog_name> names_;
};

bool reader::take(const token& now)
{
    switch (now.kind) {
    case token_kind::open_quote: return false;
    case token_kind::word:
    case token_kind::quoted_word: return take_word(now);
    case token_kind::punctuation:
        if (now.text == "(" && !call()) return false;
        has_dot_ = now.text == "." && !last_name_.empty();
        if (!has_dot_) last_name_.clear();
        starts_ = now.text == ";";
        return true;
    case token_kind::op:
        if (!is_builtin_operator(now.text))
            names_.push_back({name_kind::operator_, std::string{now.text}});
        starts_ = now.text.ends_with(">>");  // behind a label
        break;
    default: starts_ = false; break;
    }
    last_name_.clear();
    has_dot_ = false;
    return true;
}

bool reader::take_word(const token& now)
{
    auto name = name_of(now);
    const bool is_keyword = now.kind == token_kind::word && !has_dot_;
    const bool starts = starts_;
    starts_ = false;
    if (is_keyword) {
        if (name == "execute") return false;
        may_write_ |= name == "insert" || name == "update" || name == "delete" || name == "merge";
        if (starts && name == "declare") {
            if (is_sql_) return false;  // a cursor
            is_declaring_ = true;
        }
        if (starts && name == "begin") is_declaring_ = false;
        if (starts && !is_declaring_ && is_among(unclean_starts, name)) return false;
        const bool is_insertion = word_before_ == "insert" || word_before_ == "merge";
        if (is_sql_ && name == "into" && !is_insertion) return false;  // SELECT INTO
        starts_ =
            std::ranges::find(openers, name) != openers.end() || (starts && name == "declare");
    }
    if (has_dot_) add(last_name_ + '.' + name);
    if (!is_keyword || !is_among(reserved_words, name)) add(name);
    word_before_ = name;
    last_name_ = std::move(name);
    has_dot_ = false;
    return true;
}

/// The last word may be a function. Those of users are asked about by name.
bool reader::call()
{
    switch (effect_of_builtin(last_name_)) {
    case function_effect::read_only:
    case function_effect::unknown: return true;
    case function_effect::takes_number: takes_numbers_ = true; return true;
    case function_effect::writing: return is_among(passing_functions, last_name_);
    default: return false;
    }
}

void reader::add(const std::string& name)
{
    names_.push_back({name_kind::relation, name});
    names_.push_back({name_kind::function, name});
    if (!is_builtin_type(name)) names_.push_back({name_kind::cast_type, name});
}

std::vector<catalog_name> reader::take_names()
{
    std::ranges::sort(names_);
    const auto [first, last] = std::ranges::unique(names_);
    names_.erase(first, last);
    return std::move(names_);
}

}  // namespace

function_text read_function_text(std::string_view language, std::string_view text)
{
    const bool is_sql = language == "sql";
    // Whether a string ends there is a matter of settings.
    const bool is_doubtful = text.find("\\'") != std::string_view::npos;
    if (is_doubtful || (!is_sql && language != "plpgsql")) return {};
    reader words{is_sql};
    lexer tokens{text};
    for (auto now = tokens.next(); now.kind != token_kind::end; now = tokens.next()) {
        // U&"..." has escapes.
        const auto at = static_cast<std::size_t>(now.text.data() - text.data());
        const bool has_escapes =
            now.kind == token_kind::quoted_word && at > 0 && text[at - 1] == '&';
        if (has_escapes || !words.take(now)) return {};
    }
    return {.is_clean = true,
            .takes_numbers = words.takes_numbers(),
            .may_write = words.may_write(),
            .names = words.take_names()};
}

}  // namespace pgtorii::routing
