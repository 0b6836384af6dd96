#pragma once

#include "routing/sql/name_mask.hpp"

#include <atomic>
#include <cstdint>

namespace pgtorii::core {

/// What a shared link has to know of its database's catalog. Any thread.
struct catalog_signs {
    /// Grows with every change that is noticed.
    std::atomic<std::uint64_t> generation{0};
};

/// The names by whose catalog facts the statements on a connection were judged, since its settings
/// were last reset because of DDL.
class judged_names {
public:
    void add(routing::name_mask names) { names_ |= names; }

private:
    friend class database_catalog;
    routing::name_mask names_ = 0;
    std::uint64_t valid_at_ = 0;  // a revision
};

}  // namespace pgtorii::core
