#include "routing/sql/analyze.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/custom_settings.hpp"
#include "routing/sql/fingerprint.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/pgpool_command.hpp"
#include "routing/sql/process_ids.hpp"
#include "routing/sql/repetition.hpp"
#include "routing/sql/route_command.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/tree_facts.hpp"
#include "routing/sql/wrapped_insert.hpp"

#include <pg_query.h>
#include <simdjson.h>

#include <algorithm>
#include <array>
#include <string>

namespace pgtorii::routing {

namespace {

/// What pg_query_parse gives, freed at the end.
class parse_result {
public:
    explicit parse_result(const char* sql) : result_(pg_query_parse(sql)) {}
    ~parse_result() { pg_query_free_parse_result(result_); }
    parse_result(const parse_result&) = delete;
    parse_result& operator=(const parse_result&) = delete;

    bool is_sql() const { return result_.error == nullptr && result_.parse_tree != nullptr; }
    std::string_view json() const { return result_.parse_tree; }

private:
    PgQueryParseResult result_;
};

void note_start(std::string_view sql, query_facts& facts)
{
    std::size_t first = 0;
    while (first < sql.size() && is_blank(sql[first])) ++first;
    facts.starts_with_blank = first > 0;
    facts.starts_like_read = first == sql.size() || std::string_view("sSwWtT(;").find(sql[first]) !=
                                                        std::string_view::npos;
}

/// A text as libpg_query and simdjson want it. One that is not UTF-8 (LATIN1, EUC_JP, ... as client
/// encoding) gets its high bytes widened to two each: to the lexer one letter is as good as
/// another, and names are narrowed again.
class utf8_text {
public:
    utf8_text(std::string_view sql, std::string& buffer) : buffer_(buffer)
    {
        is_widened_ = !simdjson::validate_utf8(sql.data(), sql.size());
        buffer_.clear();
        if (!is_widened_) {
            buffer_.assign(sql);
            return;
        }
        for (const char c : sql) {
            if (is_high(c)) {
                const auto byte = static_cast<unsigned char>(c);
                buffer_.push_back(static_cast<char>(0xC0 | (byte >> 6)));
                buffer_.push_back(static_cast<char>(0x80 | (byte & 0x3F)));
            } else {
                buffer_.push_back(c);
            }
        }
    }

    const char* c_str() const { return buffer_.c_str(); }

    void narrow(statement_facts& facts) const
    {
        if (!is_widened_) return;
        const auto stop = original_offset(facts.text_offset + facts.text_length);
        facts.text_offset = original_offset(facts.text_offset);
        if (facts.text_length != 0) facts.text_length = stop - facts.text_offset;
        narrow(facts.name);
        narrow(facts.created);
        for (auto& [name, schema] : facts.dotted_names) {
            narrow(schema);
            narrow(name);
        }
        for (auto& call : facts.set_config_calls) narrow(call.value.text);
        for (auto* const names :
             {&facts.relations, &facts.functions, &facts.operators, &facts.cast_types,
              &facts.targets, &facts.executed, &facts.dropped, &facts.altered}) {
            for (auto& name : *names) narrow(name);
        }
        std::vector fields(facts.fields.all().begin(), facts.fields.all().end());
        for (auto& name : fields) narrow(name);
        facts.fields = shared_names{std::move(fields)};
        if (!facts.inner) return;
        auto inner = *facts.inner;
        for (auto& statement : inner.statements.edit()) narrow(statement);
        facts.inner = std::make_shared<const query_facts>(std::move(inner));
    }

private:
    static bool is_lead(char c) { return (static_cast<unsigned char>(c) & 0xC0) == 0xC0; }

    std::uint32_t original_offset(std::uint32_t widened) const
    {
        const auto stop = buffer_.begin() + std::min<std::ptrdiff_t>(widened, std::ssize(buffer_));
        return static_cast<std::uint32_t>(
            std::count_if(buffer_.begin(), stop, [](char c) { return !is_high(c) || is_lead(c); }));
    }

    static void narrow(std::string& name)
    {
        std::string original;
        for (std::size_t i = 0; i < name.size(); ++i) {
            if (is_lead(name[i]) && i + 1 < name.size()) {
                const auto high = static_cast<unsigned>(static_cast<unsigned char>(name[i]) & 0x03)
                                  << 6;
                const auto low =
                    static_cast<unsigned>(static_cast<unsigned char>(name[i + 1]) & 0x3F);
                original.push_back(static_cast<char>(high | low));
                ++i;
            } else {
                original.push_back(name[i]);
            }
        }
        name = std::move(original);
    }

    std::string& buffer_;
    bool is_widened_ = false;
};

void make_unparsed(std::string_view sql, bool has_unknown_effects, query_facts& facts)
{
    constexpr std::size_t look_bytes_max = 256 * 1024;
    facts.statements.edit().assign(1, statement_facts());
    facts.is_parsed = false;
    facts.depends_on_literals = true;
    auto& statement = facts.statements.edit().front();
    statement.kind = statement_kind::unparsed;
    statement.stats_class = statement_class::delete_;  // as Pgpool-II counts it
    statement.writes_unknown = true;
    statement.effects_unknown = has_unknown_effects;
    statement.changes_schema = has_unknown_effects;
    // A server may take what our parser doesn't.
    statement.keeps_custom_setting = sets_custom_setting(sql.substr(0, look_bytes_max));
}

/// SHOW POOL_x as first statement: the answer is ours, and nothing else of the text is looked at.
bool is_own_show(const query_facts& facts)
{
    return facts.first().kind == statement_kind::show && is_pool_show(facts.first().name);
}

void make_local(statement_facts command, query_facts& facts)
{
    facts.statements.edit().clear();
    facts.statements.edit().push_back(std::move(command));
    facts.depends_on_literals = true;
}

}  // namespace

struct analyzer::buffers {
    std::string readable;
    std::string sql;
    tree_reader tree;
};

analyzer::analyzer(const analyze_limits& limits)
    : limits_(limits),
      buffers_(std::make_unique<buffers>())
{
}
analyzer::~analyzer() = default;

namespace {

bool may_name_statements(const statement_facts& facts)
{
    switch (facts.kind) {
    case statement_kind::execute:
    case statement_kind::prepare:
    case statement_kind::deallocate: return true;
    default: break;
    }
    return facts.effects_unknown || facts.inner || !facts.executed.empty() ||
           facts.lists_statements || facts.runs_texts;
}

bool runs_hidden_code(const statement_facts& facts)
{
    return facts.kind == statement_kind::unparsed || facts.effects_unknown || facts.runs_texts ||
           facts.calls_unknown_function;
}

bool is_stateless(const statement_facts& facts)
{
    return facts.kind == statement_kind::select && facts.change == setting_change::none &&
           facts.functions.empty() && facts.operators.empty() && !facts.uses_types() &&
           facts.targets.empty() && !facts.writes_unknown && !facts.takes_numbers &&
           !facts.tells_numbers && !facts.takes_advisory_lock && !facts.calls_set_config &&
           !facts.calls_unknown_function && !may_name_statements(facts);
}

bool is_plain_read(const query_facts& facts)
{
    const auto& statement = facts.first();
    const bool is_read = statement.is_read && !statement.counts_as_write &&
                         statement.destination == destination::balanced;
    const bool asks_more = statement.has_row_lock || statement.has_into ||
                           statement.has_modifying_with || statement.reads_system_catalog ||
                           statement.reads_temp_schema || statement.asks_of_server ||
                           statement.effects_unknown || statement.changes_schema;
    return !facts.is_multi() && facts.is_stateless && is_read && !asks_more &&
           facts.starts_like_read && !facts.starts_with_blank;
}

/// Gives each statement of the text the effects of the INSERT that they wrap together.
void unwrap(const query_facts& wrapped, query_facts& facts)
{
    if (wrapped.is_multi() || wrapped.first().kind != statement_kind::insert) return;
    for (auto& each : facts.statements.edit()) {
        auto insert = wrapped.first();
        insert.stats_class = each.stats_class;
        insert.text_offset = each.text_offset;
        insert.text_length = each.text_length;
        insert.may_have_scalar_field |= each.may_have_scalar_field;
        std::vector<std::string> fields;
        std::ranges::set_union(insert.fields.all(), each.fields.all(), std::back_inserter(fields));
        insert.fields = shared_names{std::move(fields)};
        each = std::move(insert);
    }
}

void summarize(query_facts& facts)
{
    facts.names_statements = std::ranges::any_of(facts.statements, may_name_statements);
    facts.runs_hidden_code = std::ranges::any_of(facts.statements, runs_hidden_code);
    facts.is_stateless = facts.is_parsed && std::ranges::all_of(facts.statements, is_stateless);
    facts.is_plain_read = is_plain_read(facts);
    const auto kind = facts.first().kind;
    const bool is_common = kind == statement_kind::select || kind == statement_kind::insert ||
                           kind == statement_kind::update || kind == statement_kind::delete_ ||
                           kind == statement_kind::set || begins_or_ends(facts.first());
    facts.uses_process_ids = std::ranges::any_of(facts.statements, may_use_process_ids);
    facts.is_self_contained = is_common && !facts.is_multi() && !facts.names_statements &&
                              !facts.runs_hidden_code && !facts.uses_process_ids;
}

}  // namespace

query_facts analyzer::analyze(std::string_view sql)
{
    auto facts = analyze_text(sql);
    summarize(facts);
    return facts;
}

query_facts analyzer::analyze_text(std::string_view sql)
{
    if (const auto explained = explained_text(sql)) {
        query_facts facts;
        note_start(sql, facts);
        statement_facts command;
        command.kind = statement_kind::explain_route;
        command.destination = destination::local;
        command.counts_as_write = false;
        command.value = *explained;
        command.inner = std::make_shared<const query_facts>(analyze_statements(*explained));
        make_local(std::move(command), facts);
        return facts;
    }
    auto facts = analyze_statements(sql);
    if (facts.is_multi() && facts.first().creates_temp) {
        if (const auto insert = wrapped_insert(sql); !insert.empty())
            unwrap(analyze_statements(insert), facts);
    }
    return facts;
}

/// A text as the parser may have it, each token at its place: without comments, and without
/// what a long one repeats. Returns nullopt if there is still too much of it, or if it is too high.
/// Lives as long as the text, and to the next call.
std::optional<std::string_view> analyzer::readable_part(std::string_view sql,
                                                        const text_outline& shape)
{
    const bool is_high = shape.height > limits_.height_max;
    const bool is_long =
        is_high || shape.tokens > std::min(limits_.tokens_whole, limits_.tokens_max);
    if (!is_long && !shape.has_comment) return sql;
    auto& part = buffers_->readable;
    part.assign(sql);
    if (shape.has_comment) blank_comments(part);
    if (is_long && blank_repetitions(part) > limits_.tokens_max) return std::nullopt;
    // A thousand queries behind UNION ALL are as high as they are many.
    if (is_high && outline(part, limits_).height > limits_.height_max) return std::nullopt;
    return part;
}

query_facts analyzer::analyze_statements(std::string_view sql)
{
    query_facts facts;
    note_start(sql, facts);
    const auto shape = outline(sql, limits_);
    if (equals_ignoring_case(shape.first_word, "pgpool")) {
        if (auto command = pgpool_command(sql)) {
            make_local(std::move(*command), facts);
            return facts;
        }
    }
    const bool has_unknown_effects = !shape.is_single || !is_plain_start(shape.first_word);
    const auto readable = sql.size() <= limits_.bytes_max && shape.is_closed
                              ? readable_part(sql, shape)
                              : std::optional<std::string_view>{};
    if (!readable) {
        make_unparsed(sql, has_unknown_effects, facts);
        return facts;
    }
    utf8_text text(*readable, buffers_->sql);
    const parse_result result(text.c_str());
    if (!result.is_sql() || !buffers_->tree.read(result.json(), facts)) {
        make_unparsed(sql, has_unknown_effects, facts);
        return facts;
    }
    facts.is_parsed = true;
    for (auto& statement : facts.statements.edit()) text.narrow(statement);
    if (is_own_show(facts)) {
        auto command = std::move(facts.statements.edit().front());
        command.kind = statement_kind::pool_show;
        command.destination = destination::local;
        make_local(std::move(command), facts);
    }
    if (!facts.is_multi()) {
        facts.statements.edit().front().text_offset = 0;
        facts.statements.edit().front().text_length = 0;
    }
    if (std::ranges::any_of(facts.statements, &statement_facts::calls_set_config)) {
        summarize(facts);  // the variants are copies
        resolve_set_config(sql, facts);
    }
    return facts;
}

std::uint64_t analyzer::fingerprint(std::string_view sql, std::size_t query_bytes)
{
    if (sql.size() > limits_.bytes_max) return unparsed_fingerprint;
    const auto shape = outline(sql, limits_);
    const auto readable = shape.is_closed ? readable_part(sql, shape) : std::nullopt;
    if (!readable) return unparsed_fingerprint;
    const auto share = query_bytes > sql.size()
                           ? static_cast<double>(sql.size()) / static_cast<double>(query_bytes)
                           : 1;
    const bool is_unchanged = readable->data() == sql.data();
    const auto found = fingerprint_of(utf8_text{*readable, buffers_->sql}.c_str(),
                                      is_unchanged ? shape : outline(*readable, limits_), share);
    return found == 0 ? unparsed_fingerprint : found;
}

query_facts_ptr analyze(std::string_view sql, const analyze_limits& limits)
{
    return std::make_shared<const query_facts>(analyzer(limits).analyze(sql));
}

query_facts batch_of(std::string_view sql, statement_list statements)
{
    query_facts facts;
    note_start(sql, facts);
    facts.is_parsed = true;
    facts.statements = std::move(statements);
    summarize(facts);
    return facts;
}

query_facts unreadable(std::string_view sql)
{
    query_facts facts;
    note_start(sql, facts);
    make_unparsed(sql, true, facts);
    facts.runs_hidden_code = true;
    return facts;
}

}  // namespace pgtorii::routing
