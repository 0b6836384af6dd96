#include "routing/sql/nonstandard_text.hpp"

#include "routing/sql/lexer.hpp"
#include "routing/sql/process_ids.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/statement_locator.hpp"

#include <algorithm>
#include <array>
#include <string>

namespace pgtorii::routing {

namespace {

bool has_high(std::string_view text)
{
    return std::ranges::any_of(text, is_high);
}

/// Returns true if a quoted string ends at the same place when backslashes escape.
bool ends_alike_with_escapes(std::string_view string)
{
    auto at = find_quote(string, 1, '\'', true);
    while (at < string.size() - 1) {
        if (string[at] == '\'' && string[at + 1] != '\'') return false;
        at = find_quote(string, at + 2, '\'', true);
    }
    return at == string.size() - 1;
}

/// Returns a copy in which no second byte of a character is ASCII. The encodings differ only in
/// whether the bytes of half-width katakana stand alone, as in SJIS. A character of four bytes in
/// GB18030 counts as two. Source: PostgreSQL, wchar.c.
std::string with_neutral_second_bytes(std::string_view sql, bool has_katakana)
{
    std::string copy{sql};
    for (std::size_t at = 0; at + 1 < copy.size(); ++at) {
        const auto byte = static_cast<unsigned char>(copy[at]);
        if (byte < 0x80 || (has_katakana && byte >= 0xA1 && byte <= 0xDF)) continue;
        // Unlike the conversions of BIG5, those of SJIS accept no lower byte.
        if (has_katakana && static_cast<unsigned char>(copy[at + 1]) < 0x40) break;
        copy[++at] = '\x80';
    }
    return copy;
}

/// Returns true if a name or a dollar tag is not ASCII.
bool is_non_ascii_name(const token& each)
{
    if (each.kind != token_kind::string) return has_high(each.text);
    return each.text.starts_with('$') && has_high(each.text.substr(0, each.text.find('$', 1)));
}

/// Returns true if the tokens of `converted` under `rules` are where the lexer finds those of
/// `sql`.
bool has_tokens_of(std::string_view sql, std::string_view converted, const text_rules& rules)
{
    lexer ours{sql};
    lexer theirs{converted};
    for (;;) {
        const auto one = ours.next();
        const auto other = theirs.next();
        if (one.kind != other.kind || one.kind == token_kind::open_quote) return false;
        if (one.kind == token_kind::end) return true;
        if (one.text.data() - sql.data() != other.text.data() - converted.data() ||
            one.text.size() != other.text.size())
            return false;
        // The parser would fold the case of second bytes, and our own queries would quote them.
        if (!rules.ascii_safe_encoding && is_non_ascii_name(one)) return false;
        if (!rules.standard_conforming_strings && other.text.starts_with('\'') &&
            !ends_alike_with_escapes(other.text))
            return false;
    }
}

/// The reasons why the strings of a statement may have other values than the parser has found.
struct misreading {
    bool by_escape = false;
    bool by_encoding = false;
};

/// Dollar-quoted strings count too, because they may be code that has other strings.
misreading misreading_of(std::string_view sql, const text_rules& rules)
{
    misreading found;
    lexer tokens{sql};
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        if (each.kind != token_kind::string) continue;
        found.by_escape |= !rules.standard_conforming_strings && each.text.contains('\\');
        found.by_encoding |= !rules.ascii_safe_encoding && has_high(each.text);
    }
    return found;
}

/// Returns true if the statement's strings are only data for the server.
bool ignores_strings(const statement_facts& facts, misreading how)
{
    using enum statement_kind;
    if (facts.effects_unknown || facts.calls_set_config || !facts.set_config_calls.empty())
        return false;
    switch (facts.kind) {
    case prepare: return facts.inner && ignores_strings(facts.inner->first(), how);
    // A SET is replayed as it was written. Escapes could spell pg_temp.
    case set:
        return facts.name.contains('.') || facts.name == "application_name" ||
               (!how.by_escape && (facts.name == "search_path" || facts.name == "role"));
    case select:
        if (facts.has_into || may_use_process_ids(facts)) return false;
        [[fallthrough]];
    case insert:
    case update:
    case delete_:
    case merge:
    case execute:
    // Escapes could spell a setting that differs between servers.
    case declare_cursor: return !how.by_escape || !reads_settings(facts);
    default: return false;
    }
}

}  // namespace

bool has_standard_tokens(std::string_view sql, const text_rules& rules)
{
    if (rules.ascii_safe_encoding || !has_high(sql))
        return rules.standard_conforming_strings || !sql.contains('\\') ||
               has_tokens_of(sql, sql, rules);
    // SHIFT_JIS_2004 converts this character to a backslash.
    if (sql.contains("\x81\x5F")) return false;
    return std::ranges::all_of(std::array{false, true}, [&](bool has_katakana) {
        return has_tokens_of(sql, with_neutral_second_bytes(sql, has_katakana), rules);
    });
}

bool depends_on_misread_string(const query_facts& facts, std::string_view sql,
                               const text_rules& rules)
{
    if ((rules.standard_conforming_strings || !sql.contains('\\')) &&
        (rules.ascii_safe_encoding || !has_high(sql)))
        return false;
    statement_locator locator;
    for (std::size_t i = 0; i < facts.statements.size(); ++i) {
        const auto& each = facts.statements[i];
        const auto how = misreading_of(locator.text_of(facts, sql, i), rules);
        if (!how.by_escape && !how.by_encoding) continue;
        const bool explains = each.kind == statement_kind::explain_route;
        if (explains ? each.inner->is_multi() || !ignores_strings(each.inner->first(), how)
                     : !ignores_strings(each, how))
            return true;
    }
    return false;
}

}  // namespace pgtorii::routing
