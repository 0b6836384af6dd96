#include "routing/catalog/native_effects.hpp"

#include "routing/catalog/code_summary.hpp"
#include "routing/sql/builtin_functions.hpp"
#include "routing/sql/transaction_time.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::routing {

namespace {

struct prefix_effects {
    std::string_view prefix;
    unsigned effects;
};

constexpr unsigned lasting_effect = effect::leaves_state | effect::sets_state;
constexpr unsigned hidden_write = effect::needs_primary | effect::writes_unknown;

/// The effects of built-in functions by name prefix; the first match applies. These are also the
/// prefixes of the functions' symbols in C.
constexpr auto builtin_prefixes = std::to_array<prefix_effects>({
    {"set_config", lasting_effect | effect::unknown | effect::computes_setting_name},
    {"setseed", lasting_effect},
    {"pg_advisory_xact", effect::takes_transaction_lock},
    {"pg_try_advisory_xact", effect::takes_transaction_lock},
    {"pg_advisory_", lasting_effect},
    {"pg_try_advisory_", lasting_effect},
    {"nextval", effect::advances_sequence},
    {"setval", effect::advances_sequence},
    {"currval", effect::reads_sequence | effect::needs_primary},
    {"lastval", effect::reads_sequence | effect::needs_primary},
    {"pg_notify", effect::needs_primary},
    {"txid_current_snapshot", 0},
    {"txid_current_if_assigned", 0},
    {"pg_current_xact_id_if_assigned", 0},
    {"txid_current", effect::needs_primary},
    {"pg_current_xact_id", effect::needs_primary},
    {"pg_logical_emit_message", hidden_write},
    {"lowrite", hidden_write},
    {"lo_creat", hidden_write},
    {"lo_from_bytea", hidden_write},
    {"lo_import", hidden_write},
    {"lo_put", hidden_write},
    {"lo_truncate", hidden_write},
    {"lo_unlink", hidden_write},
    {"current_setting", effect::reads_setting},
    {"current_schema", effect::reads_setting},
    {"current_user", effect::reads_setting},
    {"session_user", effect::reads_setting},
    {"pg_backup_", effect::unknown},
    {"pg_create_", effect::unknown},
    {"pg_copy_", effect::unknown},
    {"pg_import_", effect::unknown},
    {"pg_replication_origin_", effect::unknown},
});

/// STABLE functions whose result depends only on their arguments and on settings.
constexpr auto depend_on_settings = std::to_array<std::string_view>({"array_agg",
                                                                     "array_to_json",
                                                                     "array_to_string",
                                                                     "concat",
                                                                     "concat_ws",
                                                                     "date",
                                                                     "date_part",
                                                                     "date_trunc",
                                                                     "extract",
                                                                     "format",
                                                                     "generate_series",
                                                                     "interval",
                                                                     "json_agg",
                                                                     "json_build_array",
                                                                     "json_build_object",
                                                                     "json_object_agg",
                                                                     "jsonb_agg",
                                                                     "jsonb_build_array",
                                                                     "jsonb_build_object",
                                                                     "jsonb_object_agg",
                                                                     "length",
                                                                     "phraseto_tsquery",
                                                                     "plainto_tsquery",
                                                                     "row_to_json",
                                                                     "string_agg",
                                                                     "time",
                                                                     "timestamp",
                                                                     "timestamptz",
                                                                     "timetz",
                                                                     "timezone",
                                                                     "to_char",
                                                                     "to_date",
                                                                     "to_json",
                                                                     "to_jsonb",
                                                                     "to_number",
                                                                     "to_timestamp",
                                                                     "to_tsquery",
                                                                     "to_tsvector",
                                                                     "ts_headline",
                                                                     "websearch_to_tsquery"});
static_assert(std::ranges::is_sorted(depend_on_settings));

/// Even the VOLATILE functions of these libraries write no table and leave no session state.
constexpr auto stateless_libraries = std::to_array<std::string_view>(
    {"insert_username", "moddatetime", "pg_buffercache", "pg_freespacemap", "pg_stat_statements",
     "pg_uuidv7", "pgcrypto", "pgstattuple", "postgis-3", "sslinfo", "tcn", "uuid-ossp"});

/// Even STABLE functions of these libraries run queries that they get as arguments.
constexpr auto querying_libraries = std::to_array<std::string_view>({"pgxml", "tablefunc"});

}  // namespace

unsigned effects_of_builtin(std::string_view name)
{
    if (effect_of_builtin(name) == function_effect::runs_query) return effect::unknown;
    if (asks_of_server(name)) return effect::reads_server_state;
    if (is_transaction_time_function(name)) return effect::reads_transaction_time;
    for (const auto& each : builtin_prefixes) {
        if (name.starts_with(each.prefix)) return each.effects;
    }
    return 0;
}

unsigned effects_of_volatility(std::string_view name, char volatility)
{
    if (volatility == 'i' || std::ranges::binary_search(depend_on_settings, name)) return 0;
    const bool is_system_function =
        name.starts_with("pg_") || name.starts_with("txid_") || name.ends_with("_description");
    if (volatility == 's')
        return effect::varies | (is_system_function ? effect::reads_beyond_tables : 0);
    // A VOLATILE built-in that pgtorii does not list, as on a newer server, may do anything.
    const bool is_listed = effect_of_builtin(name) != function_effect::unknown;
    return effect::varies | effect::is_volatile | effect::reads_beyond_tables |
           (is_listed ? 0 : effect::unknown);
}

unsigned effects_of_c_function(std::string_view library, std::string_view name, char volatility)
{
    if (library.starts_with("$libdir/")) library.remove_prefix(library.find('/') + 1);
    if (name.starts_with("dblink_connect")) return effect::unknown | effect::sets_state;
    if (std::ranges::count(stateless_libraries, library) > 0) return 0;
    // The C symbol of lowrite() is be_lowrite.
    if (library.starts_with("be_")) library.remove_prefix(3);
    const bool is_unknown =
        volatility == 'v' ||
        (volatility == 's' && std::ranges::count(querying_libraries, library) > 0);
    return effects_of_builtin(library) | (is_unknown ? effect::unknown : 0) |
           (volatility == 'i' ? 0 : effect::reads_unknown);
}

}  // namespace pgtorii::routing
