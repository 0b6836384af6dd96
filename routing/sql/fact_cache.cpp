#include "routing/sql/fact_cache.hpp"

#include "routing/sql/custom_settings.hpp"
#include "routing/sql/dollar_tags.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/literal_key.hpp"

#include <algorithm>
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
    for (auto& each : facts.statements) {
        if (each.inner) each.inner = as_long(*each.inner);
        if (each.destination != destination::balanced) continue;
        each.destination = destination::primary;
        each.is_long = each.counts_as_write = true;
    }
    return std::make_shared<const query_facts>(std::move(facts));
}

/// Longer keys and texts are not kept outside the table.
constexpr std::size_t shape_bytes_max = 2048;

}  // namespace

fact_cache::fact_cache(const cache_limits& limits, const analyze_limits& bounds, std::uint64_t seed)
    : limits_(limits),
      bounds_(bounds),
      seed_(seed),
      analyzer_(bounds),
      known_(limits.bytes_max)
{
    // A text that is too long to be parsed must not get the facts of a shorter one.
    limits_.text_bytes_max =
        std::min<std::size_t>({limits.text_bytes_max, bounds.bytes_max, bounds.scan_bytes_max});
}

void fact_cache::set_query_patterns(std::shared_ptr<const config::pattern_list> patterns)
{
    if (patterns && patterns->empty()) patterns.reset();
    if (patterns == patterns_) return;
    patterns_ = std::move(patterns);
    constexpr std::size_t match_places = 1024;
    matches_.assign(patterns_ ? match_places : 0, {});
    known_.clear();
    for (auto& each : shapes_) each = {};
}

bool fact_cache::matches_pattern(std::string_view sql)
{
    auto& recent = matches_[hash_of(sql, seed_) % matches_.size()];
    if (!sql.empty() && recent.text == sql) return recent.matches;
    unquoted_.assign(sql);
    unquoted_.erase(std::remove(unquoted_.begin(), unquoted_.end(), '"'), unquoted_.end());
    const bool matches = patterns_->matches(unquoted_);
    if (sql.size() <= shape_bytes_max) {
        recent.text.assign(sql);
        recent.matches = matches;
    }
    return matches;
}

void fact_cache::borrow(const std::shared_ptr<const analyzed_text>& text)
{
    std::erase_if(borrowed_, [](const auto& each) { return each.expired(); });
    borrowed_.emplace_back(text);
}

query_facts_ptr fact_cache::find_borrowed(std::string_view sql) const
{
    // The newest is most likely the one.
    for (auto each = borrowed_.rbegin(); each != borrowed_.rend(); ++each) {
        if (const auto text = each->lock(); text && text->sql == sql) return text->facts;
    }
    return nullptr;
}

query_facts fact_cache::borrowed_or_analyzed(std::string_view sql)
{
    const auto borrowed = find_borrowed(sql);
    return borrowed ? *borrowed : analyzer_.analyze(sql);
}

query_facts_ptr fact_cache::analyze(std::string_view sql, bool matches)
{
    ++counts_.misses;
    auto facts = borrowed_or_analyzed(sql);
    if (patterns_) {
        facts.matches_query_pattern = matches;
        auto& first = facts.statements.front();
        if (first.kind == statement_kind::explain_route) {
            auto explained = *first.inner;
            explained.matches_query_pattern = matches_pattern(first.value);
            first.inner = std::make_shared<const query_facts>(std::move(explained));
        }
    }
    return std::make_shared<const query_facts>(std::move(facts));
}

fact_cache::table_key fact_cache::key_of(key_kind kind, std::string_view text, bool matches) const
{
    // The table compares hashes too, so a text that reads like a key is never taken for one.
    return {text,
            hash_of(text, seed_) << 3U | static_cast<unsigned>(kind) << 1U | (matches ? 1U : 0U)};
}

/// Returns true if all texts with the key in `literal_key_` have these facts.
bool fact_cache::holds_for_literal_key(std::string_view sql, const query_facts& facts) const
{
    // The analysis of SELECT INTO and of CALL looks into strings.
    const auto& first = facts.first();
    if (facts.depends_on_literals || first.has_into || first.keeps_custom_setting) return false;
    if (!literal_key_.contains(mark_list)) return true;
    // No other list may take the text over a bound of the parser.
    return outline(sql, bounds_).height < bounds_.height_max / 2 &&
           outline(literal_key_, bounds_).tokens + list_tokens_max <
               std::min(bounds_.tokens_max, bounds_.scan_tokens_max);
}

query_facts_ptr fact_cache::find_in_table(std::string_view sql, bool matches, known_shape& recent)
{
    const auto hit = [&](const table_key& key, const query_facts_ptr& facts, bool has_shape) {
        ++counts_.key_hits;
        if (has_shape && key.text.size() <= shape_bytes_max) {
            recent.shape.assign(key.text);
            recent.facts = facts;
        }
        return facts;
    };
    table_key general;  // no text: there is none to insert
    if (make_literal_key(sql, literal_key_, limits_.key_bytes_max)) {
        general = key_of(key_kind::without_literals, literal_key_, matches);
        if (const auto* found = known_.find(general.text, general.hash)) {
            // A procedure may execute its argument.
            const bool is_call = (*found)->first().kind == statement_kind::call;
            if (!is_call || !sets_custom_setting(sql)) return hit(general, *found, !is_call);
            general = {};
        }
    }
    const auto exact = key_of(key_kind::exact, sql, matches);
    if (const auto* found = known_.find(exact.text, exact.hash)) {
        ++counts_.exact_hits;
        if (sql.size() <= shape_bytes_max) {
            recent.shape.assign_exact(sql);
            recent.facts = *found;
        }
        return *found;
    }
    table_key single;
    table_key multi;
    const bool has_comment = make_comment_key(sql, lengths_key_);
    if (has_comment) {
        comment_key_ = lengths_key_;
        shorten_comments(comment_key_);
        single = key_of(key_kind::without_comments, comment_key_, matches);
        if (const auto* found = known_.find(single.text, single.hash))
            return hit(single, *found, true);
        multi = key_of(key_kind::comment_lengths, lengths_key_, matches);
        if (const auto* found = known_.find(multi.text, multi.hash))
            return hit(multi, *found, false);
    }

    auto facts = analyze(sql, matches);
    const auto insert = [&](const table_key& key) { known_.insert(key.text, key.hash, facts); };
    if (!general.text.empty() && holds_for_literal_key(sql, *facts)) {
        insert(general);
        return facts;
    }
    insert(exact);  // a comment that never changes then costs no scan
    // The facts of pgtorii's own commands quote the text.
    if (has_comment && facts->first().destination != destination::local)
        insert(facts->is_multi() ? multi : single);
    return facts;
}

query_facts_ptr fact_cache::find_or_analyze(std::string_view sql, const text_rules& rules)
{
    const bool is_standard = rules.standard_conforming_strings && rules.ascii_safe_encoding;
    if (is_standard ? has_ambiguous_dollar_tag(sql) : !is_plain_ascii(sql)) {
        return std::make_shared<const query_facts>(unreadable(sql));
    }
    if (sql.size() > long_bytes_) [[unlikely]]
        return as_long(borrowed_or_analyzed(sql));
    const bool matches = patterns_ && matches_pattern(sql);
    if (sql.size() > limits_.text_bytes_max) return analyze(sql, matches);
    auto& recent = shapes_[shape_bucket(sql) % shapes_.size()];
    if (recent.facts && recent.shape.fits(sql) && recent.facts->matches_query_pattern == matches) {
        ++counts_.key_hits;
        return recent.facts;
    }
    return find_in_table(sql, matches, recent);
}

}  // namespace pgtorii::routing
