#pragma once

#include "routing/catalog/catalog_facts.hpp"
#include "routing/catalog/catalog_store.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// The result of looking up a query's names in the catalog cache.
struct resolution {
    /// Entries that must be read first. The other members are valid only if this is empty.
    std::vector<entry_key> missing;
    catalog_facts facts;
    std::vector<std::string> custom_settings;  ///< Those that the reachable code names.
    std::size_t signature = 0;  ///< A hash of the encoding, user, role and search_path.
    /// A name matches several objects, one of which may be newer than cached plans. Each such
    /// object is reported once, even if entries are missing.
    bool may_shadow_object = false;
    /// The effects are unknown until a postponed lookup, so the facts must not be cached. See
    /// catalog_store::postpone_read().
    bool is_provisional = false;
    bool needs_role =
        false;  ///< Only within resolve_for_role(): the attempt without it has failed.
};

/// Resolves the names of a query in a namespace, and returns the union of the effects of all code
/// that the query can reach. Cache entries that were read since `min_revision` count as fresh.
resolution resolve_text(catalog_store& store, revision min_revision, std::string_view namespace_key,
                        const query_facts& text);
/// The same for a namespace with SET ROLE. Most queries mean the same for every role, or fail. For
/// those, the search path of `key_without_role` is enough, so a new role needs no lookup.
resolution resolve_for_role(catalog_store& store, revision min_revision,
                            std::string_view namespace_key, std::string_view key_without_role,
                            const query_facts& text);

}  // namespace pgtorii::routing
