#include "routing/sql/fact_table.hpp"

#include "core/base/always_assert.hpp"
#include "routing/sql/code_facts.hpp"

#include <cstring>
#include <utility>

namespace pgtorii::routing {

namespace {

__extension__ typedef unsigned __int128 wide;

/// Multiplies to 128 bits and folds: each bit of both sides reaches the whole result.
std::uint64_t fold(std::uint64_t left, std::uint64_t right)
{
    const wide product = static_cast<wide>(left) * right;
    return static_cast<std::uint64_t>(product) ^ static_cast<std::uint64_t>(product >> 64);
}

std::uint64_t load(const char* from, std::size_t count)
{
    std::uint64_t word = 0;
    std::memcpy(&word, from, count);
    return word;
}

constexpr std::uint64_t odd_first = 0x9E3779B97F4A7C15;   // 2^64 / golden ratio
constexpr std::uint64_t odd_second = 0xD1B54A32D192ED03;  // a multiplier from L'Ecuyer's tables

/// What an entry costs besides its facts: slots in the containers, and allocator headers.
constexpr std::size_t entry_overhead = 176;

std::size_t bytes_of_names(const shared_names& names)
{
    constexpr std::size_t list_overhead = 128;  // including a slot in a fact_table
    std::size_t total = names.empty() ? 0 : list_overhead + names.all().size_bytes();
    for (const auto& each : names.all()) {
        if (each.capacity() > std::string{}.capacity()) total += each.capacity();
    }
    return total;
}

bool shares_fields(const query_facts& facts)
{
    return !facts.is_multi() && !facts.first().fields.empty();
}

/// Returns the bytes that an entry has by itself.
std::size_t bytes_of_entry(const query_facts& facts)
{
    return entry_overhead + bytes_of(facts) -
           (shares_fields(facts) ? bytes_of_names(facts.first().fields) : 0);
}

}  // namespace

std::size_t bytes_of(const query_facts& facts)
{
    std::size_t total = sizeof(query_facts) + facts.statements.bytes();
    if (const auto parts = facts.statements.parts(); !parts.empty()) {
        // The batch may outlive the cache's entries for them.
        for (const auto& each : parts) total += bytes_of(*each);
        return total;
    }
    const auto add = [&total](const std::string& text) {
        if (text.capacity() > std::string{}.capacity()) total += text.capacity();  // else inline
    };
    for (const auto& statement : facts.statements) {
        add(statement.name);
        add(statement.value);
        add(statement.created);
        total += bytes_of_names(statement.fields);
        for (const auto& each : statement.dotted_names)
            total += sizeof each + each.first.size() + each.second.size();
        for (const auto* const names :
             {&statement.relations, &statement.functions, &statement.operators,
              &statement.cast_types, &statement.symbols, &statement.targets, &statement.executed,
              &statement.dropped, &statement.altered}) {
            total += names->capacity() * sizeof(std::string);
            for (const auto& name : *names) add(name);
        }
        for (const auto& call : statement.set_config_calls) {
            total += sizeof call + 2 * call.name.text.size() + call.value.text.size() +
                     call.is_local.text.size();
            for (const auto& part : call.name_parts) {
                for (const auto& each : part.sources)
                    total += sizeof part + sizeof each + each.text.size();
            }
        }
        for (const auto& each : statement.assignments) total += sizeof each + each.sql.capacity();
        if (statement.inner) total += bytes_of(*statement.inner);
        if (statement.block) total += bytes_of(statement.block->body);
    }
    for (const auto& variant : {facts.if_assigned, facts.if_local, facts.if_named})
        total += variant ? bytes_of(*variant) : 0;
    return total;
}

std::uint64_t hash_of(std::string_view text, std::uint64_t seed)
{
    const char* at = text.data();
    std::size_t left = text.size();
    std::uint64_t state = seed ^ fold(left ^ odd_first, odd_second);
    for (; left >= 16; left -= 16, at += 16) {
        state = fold(load(at, 8) ^ odd_first ^ state, load(at + 8, 8) ^ odd_second ^ seed);
    }
    const std::uint64_t first = load(at, left < 8 ? left : 8);
    const std::uint64_t second = left > 8 ? load(at + 8, left - 8) : 0;
    state = fold(first ^ odd_first ^ state, second ^ odd_second ^ seed);
    return fold(state ^ odd_first, odd_second ^ seed);
}

std::size_t fact_table::names_hash::operator()(const shared_names& names) const
{
    auto hash = seed;
    for (const auto& each : names.all()) hash = hash_of(each, hash);
    return hash;
}

query_facts_ptr fact_table::find(const text_digest& digest)
{
    const auto found = entries_.find(digest);
    if (found == entries_.end()) return nullptr;
    found->second.was_used = true;
    return found->second.facts;
}

query_facts_ptr fact_table::insert(const text_digest& digest, query_facts facts)
{
    if (entry_overhead + bytes_of(facts) > bytes_max_)
        return std::make_shared<const query_facts>(std::move(facts));
    if (shares_fields(facts)) {
        auto& fields = facts.statements.edit().front().fields;
        auto& [known, user_count] = *field_users_.try_emplace(fields).first;
        fields = known;
        if (user_count++ == 0) bytes_ += bytes_of_names(fields);
    }
    auto kept = std::make_shared<const query_facts>(std::move(facts));
    bytes_ += bytes_of_entry(*kept);
    while (bytes_ > bytes_max_ && !by_age_.empty()) drop_one();
    const bool is_new = entries_.try_emplace(digest, entry{.facts = kept}).second;
    always_assert(is_new);
    by_age_.push_back(digest);
    return kept;
}

void fact_table::drop_one()
{
    auto oldest = entries_.find(by_age_.front());
    while (std::exchange(oldest->second.was_used, false)) {
        by_age_.pop_front();
        by_age_.push_back(oldest->first);
        oldest = entries_.find(by_age_.front());
    }
    const auto& facts = *oldest->second.facts;
    bytes_ -= bytes_of_entry(facts);
    if (shares_fields(facts)) {
        const auto list = field_users_.find(facts.first().fields);
        if (--list->second == 0) {
            bytes_ -= bytes_of_names(list->first);
            field_users_.erase(list);
        }
    }
    entries_.erase(oldest);
    by_age_.pop_front();
}

void fact_table::clear()
{
    entries_.clear();
    by_age_.clear();
    field_users_.clear();
    bytes_ = 0;
}

}  // namespace pgtorii::routing
