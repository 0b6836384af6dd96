#pragma once

#include "routing/sql/statement_facts.hpp"
#include "routing/sql/text_digest.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>

namespace pgtorii::routing {

/// A 64-bit hash of `text` that nobody who does not know `seed` can make collide on purpose.
std::uint64_t hash_of(std::string_view text, std::uint64_t seed);

/// Returns the memory that the facts take.
std::size_t bytes_of(const query_facts& facts);

/// Facts by the digest of their text, bounded in bytes. The oldest entry goes first, unless it has
/// been used since it was last examined. Statements that name the same columns, as those of an ORM
/// do, share that list.
class fact_table {
public:
    fact_table(std::size_t bytes_max, std::uint64_t seed)
        : bytes_max_(bytes_max),
          field_users_(0, names_hash{seed})
    {
    }

    /// Returns null if the table has no such entry.
    query_facts_ptr find(const text_digest& digest);

    /// Returns the facts, and keeps them unless they alone would fill the table. `digest` must not
    /// be in the table.
    query_facts_ptr insert(const text_digest& digest, query_facts facts);
    void clear();
    std::size_t bytes() const { return bytes_; }

private:
    struct entry {
        query_facts_ptr facts;
        bool was_used = false;
    };
    struct digest_hash {
        std::size_t operator()(const text_digest& digest) const { return digest[0]; }
    };
    struct names_hash {
        std::uint64_t seed = 0;
        std::size_t operator()(const shared_names& names) const;
    };

    void drop_one();

    std::size_t bytes_max_;
    std::size_t bytes_ = 0;
    boost::unordered_flat_map<text_digest, entry, digest_hash> entries_;
    std::deque<text_digest> by_age_;
    /// The number of entries that share each list of statement_facts::fields.
    boost::unordered_flat_map<shared_names, std::size_t, names_hash> field_users_;
};

}  // namespace pgtorii::routing
