#include "routing/rules/rules.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/builtin_functions.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/text_outline.hpp"

#include <algorithm>

namespace pgtorii::routing {

namespace {

bool is_set(const std::shared_ptr<const config::pattern_list>& list)
{
    return list && !list->empty();
}

/// What the function lists say; one of them is set. read_only_function_list counts alone.
bool may_write_by_lists(const routing_parameters& parameters, std::string_view function)
{
    if (is_set(parameters.read_only_function_list))
        return !parameters.read_only_function_list->matches(function);
    return parameters.write_function_list->matches(function);
}

bool is_mode_balanced(config::clustering_mode mode)
{
    return mode == config::clustering_mode::streaming_replication ||
           mode == config::clustering_mode::logical_replication;
}

}  // namespace

rules::rules(routing_parameters parameters) : parameters_(std::move(parameters))
{
    for (std::string_view item : parameters_.dml_adaptive_object_relationship_list) {
        const auto colon = item.find(':');
        if (colon == std::string_view::npos) continue;
        auto left = item.substr(0, colon);
        const bool is_function = left.ends_with("()");
        if (is_function) left.remove_suffix(2);
        relationships_.push_back(
            {std::string(last_part(left)), std::string(item.substr(colon + 1)), is_function});
    }
}

bool rules::is_balancing() const
{
    return parameters_.load_balance_mode && is_mode_balanced(parameters_.backend_clustering_mode);
}

bool rules::may_balance_after(const statement_facts& setting) const
{
    if (parameters_.load_balance_after_set_config) return true;
    if (parameters_.causal_reads == config::causality::off) return false;
    return !is_set_by_select(setting) || !has_function_lists() ||
           !may_write_by_lists(parameters_, "set_config");
}

bool rules::is_exempt_command(const statement_facts& facts) const
{
    const bool follows_drivers = balances_whole_read_only(isolation::read_committed);
    if (is_savepoint_command(facts) || facts.kind == statement_kind::set_constraints)
        return follows_drivers;
    if (facts.kind == statement_kind::set_transaction) {
        return (follows_drivers || parameters_.load_balance_after_set_config) &&
               facts.name == "transaction" && facts.begin_isolation == isolation::read_committed &&
               !facts.begin_uncommitted && !facts.begin_read_write;
    }
    return parameters_.load_balance_after_set_config && facts.change == setting_change::set_local &&
           !is_transaction_setting(facts.name) && !facts.changes_default_isolation;
}

bool rules::balances_repeatable_read() const
{
    return parameters_.load_balance_repeatable_read &&
           parameters_.causal_reads != config::causality::off;
}

bool rules::balances_whole_read_only(isolation level) const
{
    if (level == isolation::repeatable_read) return balances_repeatable_read();
    return parameters_.load_balance_driver_transactions &&
           parameters_.causal_reads != config::causality::off;
}

bool rules::has_function_lists() const
{
    return is_set(parameters_.read_only_function_list) || is_set(parameters_.write_function_list);
}

reason rules::judge_functions(const statement_facts& facts, const catalog_facts* catalog) const
{
    // These change the session on the server that runs them, whatever a list says.
    if (facts.calls_set_config || is_set_by_select(facts) || facts.takes_advisory_lock)
        return reason::writing_function;
    if (has_function_lists()) {
        const auto is_listed = [this](const auto& name) {
            return may_write_by_lists(parameters_, name);
        };
        // t.f is a call of f(t) where the catalog has such a function.
        const bool may_write = std::ranges::any_of(facts.functions, is_listed) ||
                               (catalog != nullptr && catalog->leaves_state &&
                                std::ranges::any_of(facts.fields.all(), is_listed));
        return may_write ? reason::function_list : reason::read_balanced;
    }
    const bool is_volatile = catalog != nullptr && catalog->calls_volatile_function;
    return facts.calls_writing_function || is_volatile ? reason::writing_function
                                                       : reason::read_balanced;
}

bool rules::asks_catalog(const statement_facts& facts, bool wants_tables,
                         bool is_in_transaction) const
{
    if (!has_function_lists() &&
        (facts.asks_functions || !facts.operators.empty() || facts.uses_types())) {
        return true;
    }
    // The lists say what writes, and nothing of cursors.
    if (is_in_transaction && facts.calls_unknown_function) return true;
    if (facts.relations.empty()) return false;
    // What a view reads or calls is asked along with its tables, but is no reason of its own to
    // ask: with these checks off a user wants no questions. He wants no wrong number either.
    return wants_tables || facts.may_read_sequence || parameters_.check_unlogged_table ||
           parameters_.check_temp_table == config::temp_table_check::catalog;
}

bool rules::may_write_unnamed(const statement_facts& facts, const catalog_facts* catalog) const
{
    if (facts.writes_unknown) return true;
    if (has_function_lists()) {
        // PostgreSQL's own functions write no tables, but one that write_function_list names may be
        // a user's own of the same name.
        const bool is_named = !is_set(parameters_.read_only_function_list);
        return std::ranges::any_of(facts.functions, [&](const auto& name) {
            return may_write_by_lists(parameters_, name) && !is_tied(name) &&
                   (is_named || effect_of_builtin(name) == function_effect::unknown);
        });
    }
    if (catalog == nullptr) return facts.calls_unknown_function && !calls_tied_only(facts);
    if (!catalog->calls_volatile_function) return false;
    const bool may_call_users = catalog->leaves_state || facts.calls_unknown_function;
    return catalog->reading_runs_code || (may_call_users && !calls_tied_only(facts));
}

/// Whether all that users have made and a statement calls by name is tied to tables.
bool rules::calls_tied_only(const statement_facts& facts) const
{
    const auto ties = [this](const auto& name) { return is_tied(name); };
    return facts.operators.empty() && !facts.uses_types() &&
           std::ranges::any_of(facts.functions, ties) &&
           std::ranges::all_of(facts.functions, [&](const auto& name) {
               return ties(name) || effect_of_builtin(name) != function_effect::unknown;
           });
}

bool rules::is_tied(std::string_view function) const
{
    return std::ranges::any_of(relationships_, [function](const auto& pair) {
        return pair.is_function && equals_ignoring_case(pair.left, last_part(function));
    });
}

void rules::add_related(std::string_view table, written_tables& written) const
{
    for (const auto& pair : relationships_) {
        if (!pair.is_function && equals_ignoring_case(pair.left, last_part(table))) {
            written.add(pair.right);
        }
    }
}

void rules::add_related_to_function(std::string_view function, written_tables& written) const
{
    for (const auto& pair : relationships_) {
        if (pair.is_function && equals_ignoring_case(pair.left, last_part(function))) {
            written.add(pair.right);
        }
    }
}

std::chrono::microseconds rules::write_lifetime(const ha::cluster_view& view) const
{
    using std::chrono::microseconds;
    constexpr microseconds shortest = std::chrono::milliseconds{100};
    constexpr microseconds longest = std::chrono::hours{1};
    microseconds delay{0};
    for (const auto& node : view.nodes) {
        if (node.is_valid() && node.id != view.primary) {
            delay = std::max(delay, node.replication_delay_time);
        }
    }
    const double wanted =
        static_cast<double>(delay.count()) * parameters_.track_table_mutation_ttl_factor;
    if (wanted >= static_cast<double>(longest.count())) return longest;
    return std::max(shortest, microseconds{static_cast<std::int64_t>(wanted)});
}

bool rules::has_delay_limit() const
{
    // In logical replication nothing tells how far a subscriber is.
    return parameters_.backend_clustering_mode == config::clustering_mode::streaming_replication &&
           (parameters_.delay_threshold > 0 || parameters_.delay_threshold_by_time.count() > 0);
}

bool rules::is_late(const ha::node_view& node) const
{
    if (node.is_astray) return true;
    if (!has_delay_limit()) return false;
    if (parameters_.delay_threshold_by_time.count() > 0) {
        return node.replication_delay_time > parameters_.delay_threshold_by_time;
    }
    return node.replication_delay > parameters_.delay_threshold;
}

bool rules::is_read_by_text(const query_facts& facts) const
{
    if (parameters_.allow_sql_comments) return true;
    if (facts.starts_with_blank && !parameters_.ignore_leading_white_space) return false;
    return facts.starts_like_read;
}

const config::redirect_list::entry* rules::redirect(std::string_view user,
                                                    std::string_view database,
                                                    std::string_view application) const
{
    if (!is_mode_balanced(parameters_.backend_clustering_mode)) return nullptr;
    const config::redirect_list::entry* found = nullptr;
    if (parameters_.app_name_redirect_preference_list && !application.empty()) {
        found = parameters_.app_name_redirect_preference_list->find(application);
    }
    if (found == nullptr && parameters_.database_redirect_preference_list) {
        found = parameters_.database_redirect_preference_list->find(database);
    }
    if (found == nullptr && parameters_.user_redirect_preference_list) {
        found = parameters_.user_redirect_preference_list->find(user);
    }
    return found;
}

rules make_rules(const config::settings& settings)
{
    routing_parameters taken;
    taken.backend_clustering_mode = settings.backend_clustering_mode;
    taken.load_balance_mode = settings.load_balance_mode;
    taken.load_balance_after_set_config = settings.load_balance_after_set_config;
    taken.load_balance_read_write_transactions = settings.load_balance_read_write_transactions;
    taken.load_balance_driver_transactions = settings.load_balance_driver_transactions;
    taken.load_balance_repeatable_read = settings.load_balance_repeatable_read;
    taken.causal_reads = settings.causal_reads;
    taken.allow_sql_comments = settings.allow_sql_comments;
    taken.ignore_leading_white_space = settings.ignore_leading_white_space;
    taken.prefer_lower_delay_standby = settings.prefer_lower_delay_standby;
    taken.disable_load_balance_on_write = settings.disable_load_balance_on_write;
    taken.delay_threshold = settings.delay_threshold;
    taken.delay_threshold_by_time = settings.delay_threshold_by_time;
    taken.check_temp_table = settings.check_temp_table;
    taken.check_unlogged_table = settings.check_unlogged_table;
    taken.track_table_mutation_ttl_factor = settings.track_table_mutation_ttl_factor;
    taken.dml_adaptive_object_relationship_list =
        settings.dml_adaptive_object_relationship_list.items;
    taken.read_only_function_list = settings.read_only_function_list;
    taken.write_function_list = settings.write_function_list;
    taken.primary_routing_query_pattern_list = settings.primary_routing_query_pattern_list;
    taken.app_name_redirect_preference_list = settings.app_name_redirect_preference_list;
    taken.database_redirect_preference_list = settings.database_redirect_preference_list;
    taken.user_redirect_preference_list = settings.user_redirect_preference_list;
    return rules(std::move(taken));
}

}  // namespace pgtorii::routing
