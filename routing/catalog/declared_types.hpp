#pragma once

#include "routing/catalog/code_summary.hpp"
#include "routing/sql/statement_facts.hpp"

#include <array>
#include <span>

namespace pgtorii::routing {

/// Adds the parameter types of a Parse message to the facts of its text: a domain's constraint, a
/// cast or an overload may run for them. Recent results are kept, because the catalog cache finds
/// its results by the address of the facts. One for each worker.
class declared_types {
public:
    /// Returns `text` itself unless one of `types` is user-defined.
    query_facts_ptr add_to(query_facts_ptr text, std::span<const oid> types);

private:
    struct entry {
        query_facts_ptr text;
        query_facts_ptr typed;
    };
    // The size is prime, since the hash includes an aligned address.
    std::array<entry, 251> recent_;
};

}  // namespace pgtorii::routing
