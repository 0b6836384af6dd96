#pragma once

#include "routing/catalog/catalog_store.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// The schemas in which unqualified names are searched.
struct name_scope {
    std::string setting;  ///< search_path
    std::string user;
    std::vector<std::string> schemas;
    /// The server has reported `schemas`. Otherwise the role may lack USAGE on any of them, so a
    /// match hides no later one.
    bool is_exact = false;
    /// The role is not known. `user` is empty, and so is the schema that stands for "$user".
    bool is_for_any_role = false;

    /// Returns the scope of code that runs as `user` under the search_path `setting`.
    static name_scope derived(std::string_view setting, std::string_view user);
    /// Returns true if CREATE TABLE may make a temporary table.
    bool may_create_temporary() const;
    bool operator==(const name_scope&) const = default;
};

/// Reads a store for one request, and collects the entries that are missing or stale.
class name_resolver {
public:
    name_resolver(catalog_store& store, revision min_revision, bool is_ddl)
        : store_(store),
          min_revision_(min_revision),
          is_ddl_(is_ddl)
    {
    }

    /// Returns an entry even if it is stale, since it probably leads to what else must be read.
    /// Returns null if it is missing or its object is gone. `is_fixed`: DDL cannot change what the
    /// caller takes from it.
    template <class Content>
    const Content* find(const entry_key& key, bool is_fixed = false)
    {
        const auto* const entry = find_entry(key, is_fixed);
        return entry ? entry->as<Content>() : nullptr;
    }

    /// Converts a name from a client's encoding. Returns false if that must be looked up first.
    bool convert(std::string& name, std::string_view encoding);

    struct candidates {
        std::vector<oid> objects;
        char builtin_volatility = 0;  ///< The highest one; zero if no built-in has the name.
        bool has_domain = false;      ///< A domain has the same name as these functions.
    };
    /// Returns the objects that a name may refer to, including all overloads.
    candidates resolve(const name_use& use, const name_scope& scope);

    /// Returns a hash of the versions of all objects that were found.
    std::uint64_t version() const { return version_; }
    name_mask names() const { return names_; }
    /// Returns true if an object was gone or could not be read.
    bool has_unreadable_object() const { return has_unreadable_object_; }
    /// Returns true if a name has gained an object that may hide the one in cached plans.
    bool may_shadow_object() const { return may_shadow_object_; }
    /// Returns true if a stale relation was used because its lookup has been postponed.
    bool is_provisional() const { return !postponed_.empty(); }
    /// Returns true if a name was left unresolved because its scope is for any role, but its
    /// meaning is not the same for all.
    bool needs_role() const { return needs_role_; }
    bool is_complete() const { return missing_.empty(); }
    /// Returns the keys that must be read, and those worth prefetching with them.
    std::vector<entry_key> take_missing();

private:
    const catalog_entry* find_entry(const entry_key& key, bool is_fixed);
    bool is_postponed(const entry_key& key);
    void read_ahead(const name_entry& name, const name_use& use, oid wanted);

    catalog_store& store_;
    revision min_revision_;
    bool is_ddl_;
    std::vector<oid> postponed_;  // stale relations that are not read again yet
    std::vector<entry_key> missing_;
    std::vector<entry_key> prefetch_keys_;
    std::uint64_t version_ = 0;
    name_mask names_ = 0;
    bool has_unreadable_object_ = false;
    bool may_shadow_object_ = false;
    bool needs_role_ = false;
};

/// Returns the cache key of a resolved search path. The key includes the version of the schemas,
/// roles and their privileges, so the entry is valid until they change.
entry_key path_key(const catalog_store& store, std::string_view namespace_key);
/// Returns the namespace key from which path_key() has made `path`.
std::string_view namespace_key_of(const entry_key& path);

}  // namespace pgtorii::routing
