#pragma once

#include "config/parameters/pattern_list.hpp"
#include "routing/analyze.hpp"
#include "routing/fact_table.hpp"
#include "routing/text_shape.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace pgtorii::routing {

struct cache_limits {
    std::size_t bytes_max = 16 * 1024 * 1024;   ///< Of the whole cache.
    std::size_t text_bytes_max = 64 * 1024;     ///< Longer texts are analysed each time.
    std::size_t key_text_bytes_max = 8 * 1024;  ///< Longer texts get no key without literals.
};

/// What a session knows of how the server will read its texts.
struct text_rules {
    bool standard_conforming_strings = true;
    bool ascii_safe_encoding =
        true;  ///< No byte of a multibyte character is ASCII: all but SJIS, BIG5, GBK, ...
};

/// Facts of texts, remembered: by the text without its literals where these don't matter, else by
/// the exact text. One for each worker, used by its thread only. The answers are those of
/// analyzer::analyze, whatever was asked before.
class fact_cache {
public:
    /// `seed` should be random for each process: clients choose the texts that are hashed.
    fact_cache(const cache_limits& limits, const analyze_limits& bounds, std::uint64_t seed);

    /// Never null. Under other rules than the defaults a text with a backslash or beyond ASCII is
    /// unparsed.
    query_facts_ptr find_or_analyze(std::string_view sql, const text_rules& rules);

    /// primary_routing_query_pattern_list after a start or reload; null or empty: none. Patterns
    /// look at literals too, so with a list nothing is found but the exact text. Forgets what was
    /// cached under other patterns.
    void set_query_patterns(std::shared_ptr<const config::pattern_list> patterns);

    struct counters {
        std::uint64_t exact_hits = 0;
        std::uint64_t key_hits = 0;
        std::uint64_t misses = 0;
    };
    const counters& counts() const { return counts_; }
    std::size_t bytes() const { return known_.bytes(); }

private:
    query_facts_ptr analyze(std::string_view sql);
    bool matches_pattern(std::string_view sql);

    /// What was found by key lately, for texts that are like it.
    struct known_shape {
        text_shape shape;
        query_facts_ptr facts;  // null: a free place
    };
    void keep_shape(std::string_view sql, const query_facts_ptr& facts);

    cache_limits limits_;
    std::uint64_t seed_;
    analyzer analyzer_;
    fact_table known_;  // by text, and by key; their hashes differ in the last bit
    std::shared_ptr<const config::pattern_list> patterns_;
    std::array<known_shape, 128> shapes_;  // by shape_place
    std::string key_;                      // borrowed by each call
    std::string unquoted_;                 // likewise
    counters counts_;
};

}  // namespace pgtorii::routing
