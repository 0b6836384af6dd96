#include "core/session/request/write_set.hpp"

#include <algorithm>

namespace pgtorii::core {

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

}  // namespace pgtorii::core
