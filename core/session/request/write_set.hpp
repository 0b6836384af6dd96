#pragma once

#include "ha/causal/causal_board.hpp"
#include "routing/effects/statement_effects.hpp"

#include <cstdint>
#include <memory>
#include <vector>

namespace pgtorii::core {

/// Collects the tables that a transaction may write, for causal reads. It keeps its memory for the
/// next transaction.
class write_set {
public:
    /// Records a statement that is about to be sent. `database` is the hash of its database's name.
    /// If the statement may run DDL, every session's writes are treated as writes to all tables
    /// until clear().
    void add(ha::causal_board& board, std::size_t database,
             const routing::statement_effects& effects);
    void add_all() { writes_all_tables_ = true; }
    bool is_empty() const { return !writes_all_tables_ && buckets_.empty(); }
    /// Publishes the written tables after a commit that has happened, or may have. Returns the
    /// logical timestamp that a standby must replay to show it.
    std::uint64_t publish(ha::causal_board& board) const;
    /// Empties the set. Requires that the transaction's DDL has been reported to the catalog cache.
    void clear()
    {
        buckets_.clear();
        writes_all_tables_ = false;
        ddl_.reset();
    }

private:
    struct end_ddl {
        void operator()(ha::causal_board* board) const { board->end_ddl(); }
    };

    std::vector<std::uint16_t> buckets_;  // sorted
    std::unique_ptr<ha::causal_board, end_ddl> ddl_;
    bool writes_all_tables_ = false;
};

}  // namespace pgtorii::core
