#pragma once

#include <cstdint>
#include <string_view>

namespace pgtorii::routing {

/// What a call may do, as far as the name tells.
enum class function_effect : std::uint8_t {
    read_only,        // every builtin function of the name is immutable or stable
    writing,          // volatile, or it tells about the server or the transaction that it runs in
    runs_query,       // code that an argument holds or names, which may be anything
    changes_setting,  // set_config
    takes_advisory_lock,  // one that outlives the transaction
    takes_number,         // nextval, setval
    tells_number,         // currval, lastval: what the session has taken
    unknown,              // no builtin function
};

/// `name` without schema, as it stands in pg_proc. A function of the user's own that has the name
/// of a builtin one, with other argument types, is taken for the builtin: only the catalog could
/// tell them apart.
function_effect effect_of_builtin(std::string_view name);

/// Whether a builtin function tells of the server that runs it: if it is the primary, its counters,
/// locks and positions in the WAL. A standby has an answer of its own, or refuses.
bool asks_of_server(std::string_view name);

}  // namespace pgtorii::routing
