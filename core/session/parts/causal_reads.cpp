#include "core/session/parts/causal_reads.hpp"

#include "core/cache/query_cache.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <atomic>
#include <functional>
#include <string_view>

namespace pgtorii::core {

namespace {

std::size_t database_key(const client& client)
{
    return std::hash<std::string_view>{}(client.database());
}

}  // namespace

void write_set::add(ha::causal_board& board, std::size_t database,
                    const routing::statement_effects& effects)
{
    const bool may_run_ddl = effects.catalog != routing::catalog_effect::none;
    if (may_run_ddl && !ddl_) {
        board.begin_ddl();
        ddl_.reset(&board);
    }
    writes_all_tables_ |= may_run_ddl || effects.writes > routing::extent::tables;
    if (writes_all_tables_ || effects.writes == routing::extent::nothing) return;
    for (const auto table : effects.written_keys.all()) {
        const auto bucket =
            static_cast<std::uint16_t>(ha::causal_board::bucket_of(database, table));
        const auto at = std::ranges::lower_bound(buckets_, bucket);
        if (at == buckets_.end() || *at != bucket) buckets_.insert(at, bucket);
    }
}

std::uint64_t write_set::publish(ha::causal_board& board) const
{
    const auto ticket = board.request();
    if (writes_all_tables_) board.note_write_of_all(ticket);
    for (const auto each : buckets_) board.note_write(each, ticket);
    return ticket;
}

// Any write that the read must see precedes both the session's logical timestamp (ticket) and the
// tables' last write, so the session needs no list of the tables it has written.
std::uint64_t causal_reads::ticket_for(const routing::catalog_facts* read) const
{
    if (!read || !read->read_keys || !client_.settings->causal_reads_by_table || is_cluster_wide())
        return ticket();
    const auto& board = client_.cluster().causal;
    return std::min(ticket(), board.last_write(database_key(client_), read->read_keys->all()));
}

void causal_reads::take_next_ticket(std::size_t ahead_bytes)
{
    if (ahead_bytes == 0 || ahead_bytes > covered_bytes_) {
        ticket_ = client_.cluster().causal.next_ticket();
        covered_bytes_ = client_.input.size();
    }
    covered_bytes_ -= ahead_bytes;
}

ha::causal_board::primary_sample causal_reads::sample() const
{
    auto newest = client_.cluster().causal.primary();
    if (newest.ticket < ticket_) newest.snapshot = 0;
    return newest;
}

void causal_reads::publish(const write_set& written)
{
    // A reload may have enabled causal reads since the request began.
    auto& cluster = client_.cluster();
    if (is_on() || cluster.settings->causal_reads != config::causality::off)
        ticket_ = written.publish(cluster.causal);
}

void add_writes(const client& client, write_set& written, const routing::statement_effects& effects)
{
    // While no session relies on the catalog cache, DDL may go unreported and the table list be
    // wrong.
    if (client.settings->causal_reads != config::causality::off && client.catalog().is_relied_on())
        written.add(client.cluster().causal, database_key(client), effects);
    else if (effects.touches_data)
        written.add_all();
}

void note_notified_write(const client& client, std::uint32_t sender)
{
    if (client.settings->causal_reads == config::causality::off) return;
    const auto ticket = client.cluster().causal.request_for_notification();
    auto* const cache = client.cluster().cache;
    if (cache && !cache->writers.contains(sender, client.worker.loop.now()))
        cache->invalidate(client.database(), ticket);
}

void note_notified_write(const client& client, const notification& shared)
{
    const std::atomic_ref is_noted{shared.is_write_noted};
    if (is_noted.load()) return;
    note_notified_write(client, shared.sender);
    is_noted.store(true);
}

}  // namespace pgtorii::core
