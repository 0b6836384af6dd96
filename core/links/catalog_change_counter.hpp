#pragma once

#include "routing/sql/name_mask.hpp"

#include <atomic>
#include <cstdint>

namespace pgtorii::core {

/// The part of a database's catalog state that pooled connections need. Any thread.
struct catalog_change_counter {
    /// Incremented for every detected catalog change.
    std::atomic<std::uint64_t> generation{0};
};

/// The object names whose catalog facts were used to classify the statements on a connection, since
/// its settings were last reset because of DDL.
class judged_names {
public:
    void add(routing::name_mask names) { names_ |= names; }

private:
    friend class database_catalog;
    routing::name_mask names_ = 0;
    std::uint64_t valid_at_ = 0;  // a revision of the database_catalog
};

}  // namespace pgtorii::core
