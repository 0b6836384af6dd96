#pragma once

#include "config/parameters/pattern_list.hpp"
#include "core/base/counters.hpp"
#include "routing/sql/analyze.hpp"
#include "routing/sql/fact_table.hpp"
#include "routing/sql/statement_key.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

struct cache_limits {
    std::size_t bytes_max = 16 * 1024 * 1024;  ///< Of the whole cache.
    std::size_t key_bytes_max = 64 * 1024;     ///< Longer keys are parsed each time.
};

/// What a session knows of how the server will read its texts.
struct text_rules {
    bool standard_conforming_strings = true;
    bool ascii_safe_encoding =
        true;  ///< No byte of a multibyte character is ASCII: all but SJIS, BIG5, GBK, ...
};

/// A text with the result of fact_cache::analyze_once().
struct analyzed_text {
    std::string sql;
    query_facts_ptr facts;
};

/// Finds the facts of a text by the most general key that determines them: without data, without
/// comments, or else the text itself. The statements of a batch are parsed one by one. Each worker
/// has a cache, which only its thread uses.
///
/// The answers do not depend on what was asked before. They are those of analyzer::analyze(),
/// with three exceptions. Data and comments do not count against its limits. Some errors in the
/// data, such as an invalid escape, are left for the server to report. A batch may lack the
/// positions of its statements (statement_locator).
class fact_cache {
public:
    /// `seed` must be random and secret if clients choose the texts: the cache keeps only their
    /// digests.
    fact_cache(const cache_limits& limits, const analyze_limits& bounds, std::uint64_t seed);

    /// Never null. Under other rules than the defaults, a text with a backslash or beyond ASCII is
    /// unparsed. With set_reads_nonstandard(), that applies only if they may change its tokens, or
    /// a string on which its facts depend.
    query_facts_ptr find_or_analyze(std::string_view sql, const text_rules& rules);
    /// Returns what a cache would, on any thread.
    static query_facts_ptr analyze_once(std::string_view sql, const analyze_limits& bounds);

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
    /// analyze_nonstandard_texts after a start or reload.
    void set_reads_nonstandard(bool is_on) { reads_nonstandard_ = is_on; }

    const analyze_limits& bounds() const { return bounds_; }
    /// Uses an analysis that another thread has made, as long as the caller keeps it.
    void borrow(const std::shared_ptr<const analyzed_text>& text);
    /// Returns null unless this text has been borrowed.
    query_facts_ptr find_borrowed(std::string_view sql) const;

    /// From now on, adds one to `counter` for each text that has to be parsed.
    void count_parses_in(relaxed_counter& counter) { parses_ = &counter; }
    std::size_t bytes() const { return known_.bytes(); }

private:
    /// All kinds share one table.
    enum class entry_kind : std::uint8_t {
        key,          // of one statement, or of a batch whose data have no bearing on its facts
        mixed_batch,  // some of its statements have their data
        exact,        // parsed as it is
    };
    struct table_key {
        std::string_view text;
        text_digest digest{};
        bool matches = false;  // the result of matches_pattern(), which is part of the facts
    };
    /// The patterns' result for a recent text.
    struct known_match {
        std::string text;  // empty: a free place
        bool matches = false;
    };

    table_key entry_for(entry_kind kind, std::string_view text, bool matches) const;
    query_facts_ptr keep(const table_key& key, query_facts facts);
    bool has_recurred(const table_key& key);
    query_facts parse(std::string_view sql);
    bool matches_pattern(std::string_view sql);

    query_facts_ptr find(std::string_view sql, bool matches);
    query_facts_ptr find_exact(std::string_view sql, bool matches);
    // These return null if the text must be parsed as it is.
    query_facts_ptr find_statement(std::string_view key, bool matches);
    query_facts_ptr find_savepoint_command(std::string_view key, bool matches);
    query_facts_ptr find_batch(std::string_view sql, std::span<const statement_key::part> parts,
                               const table_key& whole);

    cache_limits limits_;
    analyze_limits bounds_;
    std::uint64_t seed_;
    std::size_t long_bytes_ = SIZE_MAX;
    bool reads_nonstandard_ = false;
    analyzer analyzer_;
    fact_table known_;
    std::vector<std::weak_ptr<const analyzed_text>> borrowed_;
    std::shared_ptr<const config::pattern_list> patterns_;
    std::vector<known_match> matches_;                 // by hash; empty without patterns
    std::array<std::uint64_t, 1024> recent_hashes_{};  // of entries that were not kept
    relaxed_counter* parses_ = nullptr;
    // Buffers that each call reuses.
    statement_key without_data_;
    statement_key with_data_;
    std::string unquoted_;
};

}  // namespace pgtorii::routing
