#pragma once

#include "config/parameters/pattern_list.hpp"
#include "routing/sql/analyze.hpp"
#include "routing/sql/fact_table.hpp"
#include "routing/sql/text_shape.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

struct cache_limits {
    std::size_t bytes_max = 16 * 1024 * 1024;  ///< Of the whole cache.
    std::size_t text_bytes_max = 64 * 1024;    ///< Longer texts are analysed each time.
    std::size_t key_bytes_max = 8 * 1024;      ///< Of a key without literals.
};

/// What a session knows of how the server will read its texts.
struct text_rules {
    bool standard_conforming_strings = true;
    bool ascii_safe_encoding =
        true;  ///< No byte of a multibyte character is ASCII: all but SJIS, BIG5, GBK, ...
};

/// A text with the result of analyze() under fact_cache::bounds().
struct analyzed_text {
    std::string sql;
    query_facts_ptr facts;
};

/// Remembers the facts of texts, each under the most general key that determines them. One for each
/// worker, used by its thread only. The answers are those of analyzer::analyze, whatever was asked
/// before; only how often a long text lists one name may differ (repetition.hpp).
class fact_cache {
public:
    /// `seed` should be random for each process: clients choose the texts that are hashed.
    fact_cache(const cache_limits& limits, const analyze_limits& bounds, std::uint64_t seed);

    /// Never null. Under other rules than the defaults a text with a backslash or beyond ASCII is
    /// unparsed.
    query_facts_ptr find_or_analyze(std::string_view sql, const text_rules& rules);

    /// See analyzer::fingerprint(). The caller caches the result in the statement's facts.
    std::uint64_t fingerprint(std::string_view sql, std::size_t query_bytes)
    {
        return analyzer_.fingerprint(sql, query_bytes);
    }

    /// primary_routing_query_pattern_list after a start or reload; null or empty: none. Patterns
    /// see the whole text, with its literals and comments. Forgets what was cached under other
    /// patterns.
    void set_query_patterns(std::shared_ptr<const config::pattern_list> patterns);

    /// analyze_bytes_max after a start or reload.
    void set_long_bytes(std::size_t bytes) { long_bytes_ = bytes; }

    const analyze_limits& bounds() const { return bounds_; }
    /// Uses an analysis that another thread has made, as long as the caller keeps it.
    void borrow(const std::shared_ptr<const analyzed_text>& text);
    /// Returns null unless this text has been borrowed.
    query_facts_ptr find_borrowed(std::string_view sql) const;

    struct counters {
        std::uint64_t exact_hits = 0;
        std::uint64_t key_hits = 0;
        std::uint64_t misses = 0;
    };
    const counters& counts() const { return counts_; }
    std::size_t bytes() const { return known_.bytes(); }

private:
    /// From the most general to the most specific. All kinds share one table.
    enum class key_kind : std::uint8_t {
        without_literals,
        without_comments,
        comment_lengths,  // for several statements, whose facts hold offsets
        exact,
    };
    struct table_key {
        std::string_view text;
        std::uint64_t hash = 0;
    };
    /// An entry that was found recently.
    struct known_shape {
        text_shape shape;
        query_facts_ptr facts;  // null: a free place
    };
    /// The patterns' result for a recent text.
    struct known_match {
        std::string text;  // empty: a free place
        bool matches = false;
    };

    // `matches` is the result of matches_pattern() for the text, and a part of each of its keys.
    table_key key_of(key_kind kind, std::string_view text, bool matches) const;
    query_facts_ptr find_in_table(std::string_view sql, bool matches, known_shape& recent);
    query_facts_ptr analyze(std::string_view sql, bool matches);
    query_facts borrowed_or_analyzed(std::string_view sql);
    bool matches_pattern(std::string_view sql);
    bool holds_for_literal_key(std::string_view sql, const query_facts& facts) const;

    cache_limits limits_;
    analyze_limits bounds_;
    std::uint64_t seed_;
    std::size_t long_bytes_ = SIZE_MAX;
    analyzer analyzer_;
    fact_table known_;
    std::vector<std::weak_ptr<const analyzed_text>> borrowed_;
    std::shared_ptr<const config::pattern_list> patterns_;
    std::array<known_shape, 256> shapes_;  // by shape_bucket
    std::vector<known_match> matches_;     // by hash; empty without patterns
    // Buffers that each call reuses.
    std::string literal_key_;
    std::string comment_key_;
    std::string lengths_key_;
    std::string unquoted_;
    counters counts_;
};

}  // namespace pgtorii::routing
