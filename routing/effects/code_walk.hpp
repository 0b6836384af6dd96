#pragma once

#include "routing/catalog/name_resolver.hpp"
#include "routing/effects/reachable_code.hpp"

#include <deque>
#include <set>

namespace pgtorii::routing {

/// How a statement reaches an object.
struct call_context {
    enum class origin : std::uint8_t { call, read, write };
    origin from = origin::call;  ///< What the client's query does that leads here.
    bool is_in_query = true;     ///< The client's query names the object directly.
    /// Inside a function, volatility and row locks do not decide the route.
    bool is_in_function = false;
    bool is_in_immutable = false;  ///< The planner may turn the result into a constant.
    bool is_deferred = false;      ///< The code may run at COMMIT, under another search_path.
    /// The code only runs if a value is coerced to the domain of a column, as in "column = '{1}'".
    bool is_coercion = false;
    /// The code runs if a read names its relation, and dynamic SQL computes that name.
    bool is_behind_computed_name = false;
    std::uint16_t scope = 0;  ///< An index into code_walk::scopes_.
    friend auto operator<=>(const call_context&, const call_context&) = default;

    /// Returns the context of the objects that this one refers to.
    call_context below(origin by) const
    {
        auto inner = *this;
        if (is_in_query) inner.from = by;
        inner.is_in_query = false;
        return inner;
    }
    call_context in_coercion() const
    {
        auto inner = *this;
        inner.is_coercion = inner.is_in_function = true;
        return inner;
    }
    bool decides_route() const { return from != origin::write && !is_in_function; }
};

struct object_visit {
    entry_kind kind;
    oid object;
    /// Bits of table_event. For a type, `insert` means that values of it are made.
    unsigned events;
    call_context context;
    friend auto operator<=>(const object_visit&, const object_visit&) = default;
};

/// Collects the effects of all code that a query can reach. Visits each object once for each
/// context.
class code_walk {
public:
    /// Without `follows_any_relation`, a relation whose name is computed has unknown effects.
    code_walk(catalog_store& store, revision min_revision, bool is_ddl, bool follows_any_relation)
        : store_(store),
          names_(store, min_revision, is_ddl),
          follows_any_relation_(follows_any_relation)
    {
    }
    /// With `is_for_any_role`, the result holds whichever role is set in that namespace, unless it
    /// has `needs_role`.
    resolution run(std::string_view namespace_key, bool is_for_any_role, const query_facts& text);

private:
    using origin = call_context::origin;
    static constexpr std::size_t visit_count_max = 10'000;
    /// The OID of `record`. In value_types_ it stands for any row type that has a cast.
    static constexpr oid castable_row = 2249;

    /// Queues an object for a visit, unless it was already reached in this context.
    void reach(entry_kind kind, oid object, const call_context& context, unsigned events = 0)
    {
        const object_visit visit{kind, object, events, context};
        if (visited_.size() < visit_count_max && visited_.insert(visit).second)
            pending_.push_back(visit);
    }
    call_context with_scope(call_context context, const std::optional<std::string>& path,
                            const std::string& user);
    void note_user_code(const call_context& context);
    void add_effects(unsigned effects, const call_context& context);
    void add_code(const code_summary& code, const call_context& context, unsigned except = 0);
    void add_name(const name_use& use, const call_context& context);
    void add_unresolved(const name_use& use, const call_context& context);
    void add_defaults(const code_summary& code, unsigned events, const call_context& context);
    void add_written(const relation_entry& relation, const call_context& context);
    void add_any_relation(unsigned events, const call_context& context);
    void add_block(const code_facts& block);
    void visit_relation(const object_visit& visit);
    void visit_writes(const object_visit& visit);
    void visit_function(const object_visit& visit);
    void visit_type(const object_visit& visit);
    void finish();

    // Casts and overloads, defined in overloads.cpp.
    void add_casts(oid type, bool is_target, const call_context& context);
    void note_cast(oid function);
    void add_inbound_cast(const environment_entry::cast& cast, const call_context& context);
    void add_operand_casts(const function_entry& function, const call_context& context);
    bool is_field_of_row(const name_use& use, const call_context& context) const
    {
        return use.what == name_use::kind::field && context.is_in_query && !may_have_scalar_field_;
    }
    oid required_type(const name_use& use, const function_entry& function,
                      const call_context& context);
    void add_overloads(const name_use& use, const std::vector<oid>& functions,
                       const call_context& context);
    void add_domain_casts(const name_use& use, const call_context& context);
    void add_text_builder(const name_use& use, const call_context& context);
    void reach_waiting_casts();

    catalog_store& store_;
    name_resolver names_;
    bool follows_any_relation_;
    const environment_entry* environment_ = nullptr;
    std::deque<name_scope> scopes_;
    std::set<object_visit> visited_;
    std::set<std::pair<name_use, call_context>> used_names_;
    std::vector<object_visit> pending_;
    std::set<oid> value_types_;  ///< The types of which the statement may have values.
    // Cast functions to visit once their source type is among value_types_.
    std::set<std::pair<oid, object_visit>> waiting_casts_;
    /// Overloads to visit once their type is among value_types_. All are visited if a temporary
    /// table, whose column types are unknown, may be used.
    std::set<std::pair<oid, object_visit>> waiting_overloads_;
    resolution result_;
    catalog_facts& facts_ = result_.facts;
    unsigned effects_ = 0;
    bool code_writes_ = false;  // a function or rule writes a table
    bool code_creates_table_ = false;
    // A new temporary table may have a default or constraint with effects.
    bool may_store_calls_ = false;
    bool has_type_with_code_ = false;  ///< A domain, or a type with a cast that may have effects.
    bool may_have_scalar_field_ = false;  // in some x.f, x may not be a row
    bool may_use_temporary_table_ = false;
    bool has_truncated_name_ = false;
    bool has_user_function_ = false;
};

}  // namespace pgtorii::routing
