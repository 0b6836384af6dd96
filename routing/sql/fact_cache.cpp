#include "routing/sql/fact_cache.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/custom_settings.hpp"
#include "routing/sql/dollar_tags.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/nonstandard_text.hpp"

#include <algorithm>
#include <memory_resource>
#include <unordered_map>
#include <utility>

namespace pgtorii::routing {

namespace {

bool is_plain_ascii(std::string_view sql)
{
    return std::none_of(sql.begin(), sql.end(), [](char c) { return is_high(c) || c == '\\'; });
}

/// A long read goes to the primary, and so does the rest of its transaction.
query_facts_ptr as_long(query_facts facts)
{
    facts.is_plain_read = false;
    for (auto& each : facts.statements.edit()) {
        if (each.inner) each.inner = as_long(*each.inner);
        if (each.destination != destination::balanced) continue;
        each.destination = destination::primary;
        each.is_long = each.counts_as_write = true;
    }
    return std::make_shared<const query_facts>(std::move(facts));
}

/// Returns true if a string of the text may have a SET or a set_config() for a custom setting.
bool may_pass_setting(std::string_view sql)
{
    lexer tokens{sql};
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        if (each.kind != token_kind::string || !lower_case(each.text).contains("set")) continue;
        const bool needs_decoding = each.text.contains('\\') || each.text.contains("''");
        if (needs_decoding || sets_custom_setting(each.text)) return true;
    }
    return false;
}

/// Returns true if the facts of the key without data are also those of `sql`.
bool ignores_data(const query_facts& facts, std::string_view sql)
{
    // A procedure may execute its argument.
    return !facts.depends_on_literals &&
           (facts.first().kind != statement_kind::call || !may_pass_setting(sql));
}

/// Returns true if the fingerprint should be taken from the key, because the text would be slow or
/// too long to parse.
bool is_mostly_data(std::string_view sql, std::string_view key)
{
    constexpr std::size_t short_bytes_max = 2048;
    return sql.size() > short_bytes_max && key.size() <= sql.size() / 2;
}

/// Returns true if a statement has the same facts alone as in a batch.
bool stands_alone(const statement_facts& facts)
{
    const bool may_wrap_insert = facts.creates_temp && facts.created.empty();
    return !facts.inner && !may_wrap_insert;
}

/// Removes the blanks around the key of a batch's statement, so that its place does not matter.
std::string_view without_outer_blanks(std::string_view key)
{
    constexpr std::string_view blanks = " \t\r\n";
    while (!key.empty() && blanks.contains(key.front())) key.remove_prefix(1);
    while (!key.empty() && blanks.contains(key.back())) key.remove_suffix(1);
    return key;
}

/// Returns the last token of a command that begins like SAVEPOINT, RELEASE or ROLLBACK TO, if it is
/// certainly a name, and needs neither decoding nor truncation. No keyword has a digit.
std::string_view savepoint_name_in(std::string_view sql)
{
    constexpr std::size_t name_bytes_max = 63;
    lexer tokens{sql};
    auto last = tokens.next();
    if (!equals_ignoring_case(last.text, "savepoint") &&
        !equals_ignoring_case(last.text, "release") && !equals_ignoring_case(last.text, "rollback"))
        return {};
    for (auto next = tokens.next(); next.kind != token_kind::end; next = tokens.next()) {
        if (next.text != ";") last = next;
    }
    const auto name = last.text;
    const bool is_name = last.kind == token_kind::quoted_word
                             ? name.size() > 2 && std::ranges::count(name, '"') == 2
                             : last.kind == token_kind::word && std::ranges::any_of(name, is_digit);
    return is_name && name.size() <= name_bytes_max && is_plain_ascii(name) &&
                   is_blank(*(name.data() - 1))
               ? name
               : std::string_view{};
}

}  // namespace

fact_cache::fact_cache(const cache_limits& limits, const analyze_limits& bounds, std::uint64_t seed)
    : limits_(limits),
      bounds_(bounds),
      seed_(seed),
      analyzer_(bounds),
      known_(limits.bytes_max, seed),
      without_data_(2UL * bounds.bytes_max),
      with_data_(bounds.bytes_max)
{
}

void fact_cache::set_query_patterns(std::shared_ptr<const config::pattern_list> patterns)
{
    if (patterns && patterns->empty()) patterns.reset();
    if (patterns == patterns_) return;
    patterns_ = std::move(patterns);
    constexpr std::size_t match_places = 1024;
    matches_.assign(patterns_ ? match_places : 0, {});
    known_.clear();
}

bool fact_cache::matches_pattern(std::string_view sql)
{
    auto& recent = matches_[hash_of(sql, seed_) % matches_.size()];
    if (!sql.empty() && recent.text == sql) return recent.matches;
    unquoted_.assign(sql);
    unquoted_.erase(std::remove(unquoted_.begin(), unquoted_.end(), '"'), unquoted_.end());
    const bool matches = patterns_->matches(unquoted_);
    constexpr std::size_t kept_bytes_max = 2048;
    if (sql.size() <= kept_bytes_max) {
        recent.text.assign(sql);
        recent.matches = matches;
    }
    return matches;
}

void fact_cache::borrow(const std::shared_ptr<const analyzed_text>& text)
{
    std::erase_if(borrowed_, [](const auto& each) { return each.expired(); });
    borrowed_.emplace_back(text);
    if (parses_) parses_->add();
}

query_facts_ptr fact_cache::find_borrowed(std::string_view sql) const
{
    // The newest is most likely the one.
    for (auto each = borrowed_.rbegin(); each != borrowed_.rend(); ++each) {
        if (const auto text = each->lock(); text && text->sql == sql) return text->facts;
    }
    return nullptr;
}

fact_cache::table_key fact_cache::entry_for(entry_kind kind, std::string_view text,
                                            bool matches) const
{
    // The digest has these bits, so entries of different kinds are never confused.
    const auto tag = static_cast<unsigned>(kind) << 1U | (matches ? 1U : 0U);
    auto digest = digest_of(text, {seed_, ~seed_});
    digest[1] = digest[1] << 3U | tag;
    return {text, digest, matches};
}

query_facts_ptr fact_cache::keep(const table_key& key, query_facts facts)
{
    facts.matches_query_pattern = key.matches;
    if (key.text.size() > limits_.key_bytes_max)
        return std::make_shared<const query_facts>(std::move(facts));
    return known_.insert(key.digest, std::move(facts));
}

/// Batches that never come again must not push the statements out of the cache.
bool fact_cache::has_recurred(const table_key& key)
{
    auto& recent = recent_hashes_[key.digest[0] % recent_hashes_.size()];
    return std::exchange(recent, key.digest[1]) == key.digest[1];
}

query_facts fact_cache::parse(std::string_view sql)
{
    if (parses_) parses_->add();
    return analyzer_.analyze(sql);
}

query_facts_ptr fact_cache::find_exact(std::string_view sql, bool matches)
{
    const auto entry = entry_for(entry_kind::exact, sql, matches);
    if (auto known = known_.find(entry.digest)) return known;
    auto facts = parse(sql);
    if (auto& first = facts.statements.edit().front();
        patterns_ && first.kind == statement_kind::explain_route) {
        auto explained = *first.inner;
        explained.matches_query_pattern = matches_pattern(first.value);
        first.inner = std::make_shared<const query_facts>(std::move(explained));
    }
    return keep(entry, std::move(facts));
}

/// Applications make up a new name for each savepoint, so one entry serves all names.
query_facts_ptr fact_cache::find_savepoint_command(std::string_view key, bool matches)
{
    constexpr std::string_view any_name = "\"s\"";
    const auto name = savepoint_name_in(key);
    if (name.empty() || name == any_name) return nullptr;
    std::string general{key};
    general.replace(static_cast<std::size_t>(name.data() - key.data()), name.size(), any_name);
    const auto known = find_statement(general, matches);
    if (!known || !is_savepoint_command(known->first())) return nullptr;
    if (auto& shared = known->first().fingerprint; shared == 0) shared = fingerprint(general, 0);
    auto facts = std::make_shared<query_facts>(*known);
    facts->statements.edit().front().name =
        name.starts_with('"') ? std::string{name.substr(1, name.size() - 2)} : lower_case(name);
    return facts;
}

query_facts_ptr fact_cache::find_statement(std::string_view key, bool matches)
{
    const auto entry = entry_for(entry_kind::key, key, matches);
    auto facts = known_.find(entry.digest);
    if (!facts) facts = find_savepoint_command(key, matches);
    if (!facts) {
        auto parsed = parse(key);
        if (parsed.is_multi()) return nullptr;
        facts = keep(entry, std::move(parsed));
    }
    // The facts of pgtorii's own commands quote the text.
    return facts->first().destination == destination::local ? nullptr : facts;
}

query_facts_ptr fact_cache::find_batch(std::string_view sql,
                                       std::span<const statement_key::part> parts,
                                       const table_key& whole)
{
    // These bound the time for one text, whatever the cache has.
    constexpr std::size_t statement_count_max = 5000;
    constexpr std::size_t distinct_bytes_max = 64UL * 1024;
    if (parts.size() > statement_count_max) return nullptr;
    struct known_text {
        query_facts_ptr facts;
        bool is_listed = false;
    };
    std::array<std::byte, 4096> buffer;  // NOLINT(*-member-init): raw memory
    std::pmr::monotonic_buffer_resource memory{buffer.data(), buffer.size()};
    std::pmr::unordered_map<std::string_view, known_text> distinct{&memory};
    std::size_t distinct_bytes = 0;
    const auto look_up = [&](std::string_view text, std::string_view key) {
        const auto [place, is_new] = distinct.try_emplace(without_outer_blanks(text));
        auto& known = place->second;
        if (is_new) distinct_bytes += key.size();
        if (is_new && distinct_bytes <= distinct_bytes_max)
            known.facts = find_statement(without_outer_blanks(key), false);
        return known.facts && stands_alone(known.facts->first()) ? &known : nullptr;
    };

    statement_list found;
    found.reserve_shared(parts.size());
    std::pmr::string mixed{&memory};
    mixed.reserve(whole.text.size() + 1);
    mixed.assign(sql.substr(0, static_cast<std::size_t>(parts[0].sql.data() - sql.data())));
    bool is_mixed = false;
    for (const auto& [text, general, lacks_data] : parts) {
        auto key = general;
        auto* known = look_up(general, general);
        if (!known) return nullptr;
        // Another text with this key may have an argument that matters.
        is_mixed |= known->facts->first().kind == statement_kind::call;
        if (ignores_data(*known->facts, text)) {
            if (auto& shared = known->facts->first().fingerprint; shared == 0)
                shared = fingerprint(is_mostly_data(text, key) ? key : text, 0);
        } else if (lacks_data) {
            is_mixed = true;
            if (!with_data_.make(text, omission::comments)) return nullptr;
            key = with_data_.text();
            known = look_up(text, key);
        }
        if (!known || !known->facts->is_parsed) return nullptr;
        found.share(known->facts, std::exchange(known->is_listed, true));
        mixed.append(key).push_back(';');
    }
    const auto entry = is_mixed ? entry_for(entry_kind::mixed_batch, mixed, whole.matches) : whole;
    if (auto known = is_mixed ? known_.find(entry.digest) : nullptr) return known;
    auto batch = batch_of(sql, std::move(found));
    constexpr std::size_t short_count_max = 4;
    if (parts.size() <= short_count_max || has_recurred(entry))
        return keep(entry, std::move(batch));
    batch.matches_query_pattern = whole.matches;
    return std::make_shared<const query_facts>(std::move(batch));
}

query_facts_ptr fact_cache::find(std::string_view sql, bool matches)
{
    if (!without_data_.make(sql, omission::comments_and_data)) return find_exact(sql, matches);
    const auto key = without_data_.text();
    const auto entry = entry_for(entry_kind::key, key, matches);
    auto facts = known_.find(entry.digest);
    if (!facts) {
        const auto parts = without_data_.statements(sql);
        facts = parts.size() > 1 ? find_batch(sql, parts, entry) : find_statement(key, matches);
    }
    if (!facts || facts->first().destination == destination::local) return find_exact(sql, matches);
    if (facts->is_multi() || !without_data_.lacks_data()) return facts;
    if (ignores_data(*facts, sql)) {
        if (auto& shared = facts->first().fingerprint; shared == 0 && is_mostly_data(sql, key))
            shared = fingerprint(key, 0);
        return facts;
    }
    if (!with_data_.make(sql, omission::comments)) return find_exact(sql, matches);
    if (const auto& first = facts->first();
        first.kind == statement_kind::call && first.functions.empty()) {
        // No number has a bearing on the facts of a DO whose body can be read.
        auto block = find_statement(without_block_integers(with_data_.text()), matches);
        if (block && block->first().block) return block;
    }
    facts = find_statement(with_data_.text(), matches);
    return facts ? facts : find_exact(sql, matches);
}

query_facts_ptr fact_cache::find_or_analyze(std::string_view sql, const text_rules& rules)
{
    if (!rules.standard_conforming_strings || !rules.ascii_safe_encoding) [[unlikely]] {
        const bool may_read =
            reads_nonstandard_ ? has_standard_tokens(sql, rules) : is_plain_ascii(sql);
        auto facts = may_read ? find_or_analyze(sql, {}) : nullptr;
        if (facts && !depends_on_misread_string(*facts, sql, rules)) return facts;
        return std::make_shared<const query_facts>(unreadable(sql));
    }
    if (has_ambiguous_dollar_tag(sql)) return std::make_shared<const query_facts>(unreadable(sql));
    if (sql.size() > long_bytes_) [[unlikely]] {
        const auto borrowed = find_borrowed(sql);
        return as_long(borrowed ? *borrowed : *find(sql, false));
    }
    const bool matches = patterns_ && matches_pattern(sql);
    const auto borrowed = sql.size() > limits_.key_bytes_max ? find_borrowed(sql) : nullptr;
    if (!borrowed) return find(sql, matches);
    auto facts = std::make_shared<query_facts>(*borrowed);
    facts->matches_query_pattern = matches;
    return facts;
}

query_facts_ptr fact_cache::analyze_once(std::string_view sql, const analyze_limits& bounds)
{
    return fact_cache{{.bytes_max = 0}, bounds, 0}.find(sql, false);
}

}  // namespace pgtorii::routing
