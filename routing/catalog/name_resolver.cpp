#include "routing/catalog/name_resolver.hpp"

#include "core/base/sql_text.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/fact_table.hpp"
#include "routing/sql/lexer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace pgtorii::routing {

namespace {

/// PostgreSQL refuses to drop or redefine these: its catalogs, for example, but not its views.
bool is_pinned(oid object)
{
    constexpr oid first_unpinned_oid = 10'000;
    return object < first_unpinned_oid;
}

bool names_system_catalog(const entry_ptr& entry)
{
    const auto* const name = entry ? entry->as<name_entry>() : nullptr;
    return name && name->matches.size() == 1 && name->matches.front().schema == "pg_catalog" &&
           is_pinned(name->matches.front().object);
}

entry_kind entry_kind_of(name_use::kind what)
{
    switch (what) {
    case name_use::kind::function:
    case name_use::kind::field: return entry_kind::function_name;
    case name_use::kind::operator_: return entry_kind::operator_name;
    case name_use::kind::type: return entry_kind::type_name;
    default: return entry_kind::relation_name;
    }
}

/// Returns true if the role may decide which object an unqualified name means: through "$user", or
/// by lacking USAGE on a schema whose relation or type would hide another. Otherwise the role only
/// decides whether the server finds the object.
bool depends_on_role(const name_entry& entry, entry_kind kind, const name_scope& scope)
{
    const auto count = std::ranges::count_if(entry.matches, [&scope](const auto& each) {
        return std::ranges::contains(scope.schemas, each.schema);
    });
    return (kind <= entry_kind::type_name && count > 1) ||
           (count < std::ssize(entry.matches) &&
            std::ranges::contains(scope.schemas, std::string{}));
}

}  // namespace

name_scope name_scope::derived(std::string_view setting, std::string_view user)
{
    name_scope made{std::string{setting}, std::string{user}, split_identifiers(setting)};
    std::ranges::replace(made.schemas, "$user", made.user);
    constexpr std::size_t name_bytes_max = 63;
    for (auto& each : made.schemas) each.resize(std::min(each.size(), name_bytes_max));
    made.schemas.emplace_back("pg_catalog");
    return made;
}

bool name_scope::may_create_temporary() const
{
    for (const auto& each : derived(setting, user).schemas) {
        if (is_temp_schema(each)) return true;
        if (std::ranges::contains(schemas, each)) break;
    }
    return false;
}

const catalog_entry* name_resolver::find_entry(const entry_key& key, bool is_fixed)
{
    is_fixed |= key.kind == entry_kind::relation && is_pinned(key.object);
    const auto found =
        store_.use(key, is_fixed ? std::min(min_revision_, store_.last_check()) : min_revision_);
    if (!found.is_fresh && !(found.entry && is_postponed(key))) missing_.push_back(key);
    if (!found.entry) return nullptr;
    names_ |= found.entry->names & ~droppable_objects;
    has_unreadable_object_ |= !found.entry->exists();
    // Hash only the entries of objects: a name matters only through the objects that it resolves
    // to.
    if (key.kind >= entry_kind::relation && key.kind != entry_kind::search_path)
        version_ += found.entry->version;
    return found.entry;
}

/// Whether rereading this stale relation is put off. The decision also holds for its writes_entry,
/// which is always looked up after it.
bool name_resolver::is_postponed(const entry_key& key)
{
    if (key.kind != entry_kind::relation && key.kind != entry_kind::relation_writes &&
        key.kind != entry_kind::any_relation)
        return false;
    if (std::ranges::count(postponed_, key.object) > 0) return true;
    if (!store_.postpone_read(key, is_ddl_)) return false;
    postponed_.push_back(key.object);
    return true;
}

bool name_resolver::convert(std::string& name, std::string_view encoding)
{
    if (encoding.empty() || std::ranges::none_of(name, is_high)) return true;
    auto key = fmt::format("{} ", encoding);
    for (const char each : name) key += fmt::format("{:02x}", static_cast<unsigned char>(each));
    const auto* const found = find<name_entry>({entry_kind::converted_name, 0, std::move(key)});
    if (found) name = found->converted;
    return found != nullptr;
}

/// Prefetches the tables of the same name in other schemas, which saves lookups if each tenant has
/// a schema.
void name_resolver::read_ahead(const name_entry& name, const name_use& use, oid wanted)
{
    constexpr std::size_t count_max = 128;
    const auto kind = use.events != 0 ? entry_kind::relation_writes : entry_kind::relation;
    if (store_.peek({kind, wanted})) return;
    for (const auto& each : name.matches) {
        if (prefetch_keys_.size() >= count_max) break;
        if (each.is_simple && !store_.peek({kind, each.object}))
            prefetch_keys_.push_back({kind, each.object});
    }
}

name_resolver::candidates name_resolver::resolve(const name_use& use, const name_scope& scope)
{
    const auto kind = entry_kind_of(use.what);
    const entry_key key{kind, 0, use.name};
    const bool first_wins = scope.is_exact && kind <= entry_kind::type_name;
    const auto schemas = use.schema.empty() ? std::span{scope.schemas} : std::span{&use.schema, 1};
    const bool is_fixed = kind == entry_kind::relation_name && use.name.starts_with("pg_") &&
                          first_wins && !schemas.empty() && schemas.front() == "pg_catalog" &&
                          names_system_catalog(store_.peek(key));
    const auto* const entry = find<name_entry>(key, is_fixed);
    candidates found;
    if (!entry) return found;
    if (scope.is_for_any_role && use.schema.empty() && depends_on_role(*entry, kind, scope)) {
        needs_role_ = true;
        return found;
    }
    found.has_domain = entry->has_domain;
    if (use.schema.empty() || use.schema == "pg_catalog")
        found.builtin_volatility = entry->builtin_volatility;

    std::size_t meaning_count = found.builtin_volatility != 0 ? 1 : 0;
    for (const auto& schema : schemas) {
        const bool is_hidden = first_wins && !found.objects.empty();
        for (const auto& each :
             std::ranges::equal_range(entry->matches, schema, {}, &name_entry::match::schema)) {
            ++meaning_count;
            if (is_hidden)
                names_ |= droppable_objects;
            else if (use.what != name_use::kind::field || each.is_simple)
                found.objects.push_back(each.object);
        }
    }
    // A new object may hide the one in cached plans. Operators are exempt: PostgreSQL discards all
    // plans itself when one changes.
    if (meaning_count > 1 && kind != entry_kind::operator_name && use.what != name_use::kind::field)
        may_shadow_object_ |= store_.take_new_match(key);
    if (found.objects.empty() && found.builtin_volatility == 0 && !use.is_optional &&
        !entry->matches.empty() && !schemas.empty()) {
        std::uint64_t where = 0;
        for (const auto& schema : schemas) where = hash_of(schema, where);
        if (store_.note_absence(key, where)) missing_.push_back(key);
    }
    if (use.what == name_use::kind::relation && !found.objects.empty())
        read_ahead(*entry, use, found.objects.front());
    // Hash each name with its object, so that the version changes even if two operators swap their
    // functions.
    for (const auto each : found.objects) version_ += hash_of(use.name, each);
    return found;
}

std::vector<entry_key> name_resolver::take_missing()
{
    if (!missing_.empty())
        missing_.insert(missing_.end(), prefetch_keys_.begin(), prefetch_keys_.end());
    return std::move(missing_);
}

entry_key path_key(const catalog_store& store, std::string_view namespace_key)
{
    const auto environment = store.peek({});
    return {entry_kind::search_path, 0,
            fmt::format("{:x} {}", environment ? environment->version : 0, namespace_key)};
}

std::string_view namespace_key_of(const entry_key& path)
{
    return std::string_view{path.name}.substr(path.name.find(' ') + 1);
}

}  // namespace pgtorii::routing
