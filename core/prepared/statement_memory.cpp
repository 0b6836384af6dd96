#include "core/prepared/statement_memory.hpp"

#include "core/prepared/prepared_statements.hpp"
#include "routing/sql/fact_table.hpp"

#include <atomic>
#include <mutex>
#include <unordered_map>

namespace pgtorii::core {

namespace {

/// The map nodes of the session, of its connections and of `holders`, and the allocator's headers.
constexpr std::size_t statement_overhead = 512;

struct held_facts {
    std::size_t holder_count = 0;
    std::size_t bytes = 0;
};

struct totals {
    std::atomic<std::size_t> bytes{0};
    std::mutex mutex;
    std::unordered_map<const routing::query_facts*, held_facts> holders;
};

totals& all_sessions()
{
    static totals instance;
    return instance;
}

std::size_t own_bytes(const prepared_statement& statement)
{
    return sizeof statement + statement_overhead + 2 * statement.name.size() +
           statement.text.size() + statement.search_path.size() +
           statement.declared_types.size() * sizeof(std::uint32_t);
}

}  // namespace

void statement_memory::add(const prepared_statement& statement)
{
    auto& all = all_sessions();
    bytes_ += own_bytes(statement);
    all.bytes += own_bytes(statement);
    if (!statement.facts) return;
    const std::lock_guard guard{all.mutex};
    auto& held = all.holders[statement.facts.get()];
    if (held.holder_count++ == 0) {
        held.bytes = routing::bytes_of(*statement.facts);
        all.bytes += held.bytes;
    }
    bytes_ += held.bytes;
}

void statement_memory::remove(const prepared_statement& statement)
{
    auto& all = all_sessions();
    bytes_ -= own_bytes(statement);
    all.bytes -= own_bytes(statement);
    const std::lock_guard guard{all.mutex};
    const auto held = all.holders.find(statement.facts.get());
    if (held == all.holders.end()) return;
    bytes_ -= held->second.bytes;
    if (--held->second.holder_count > 0) return;
    all.bytes -= held->second.bytes;
    all.holders.erase(held);
}

std::size_t statement_memory::total_bytes()
{
    return all_sessions().bytes.load(std::memory_order_relaxed);
}

}  // namespace pgtorii::core
