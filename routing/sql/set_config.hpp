#pragma once

// Translates calls of set_config() into the equivalent SET, SET LOCAL or RESET.

#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// The most calls in one statement that are translated. The parser does not see every item of a
/// longer list (repetition.hpp).
inline constexpr std::size_t assignment_count_max = 100;

/// A parameter of a Bind message.
struct bound_value {
    std::optional<std::string_view> bytes;  ///< nullopt for NULL.
    bool is_binary = false;
    std::uint32_t type = 0;  ///< As declared in Parse, or zero if the server infers it.
};

/// Returns true if the call is certain to last only until the end of its transaction.
bool is_local(const set_config_call& call, std::span<const bound_value> parameters = {});

/// Returns what the calls assign, in order. Returns nothing if any of them is not certain.
std::vector<assignment> assignments_of(std::span<const set_config_call> calls,
                                       std::span<const bound_value> parameters = {});

struct computed_names {
    std::vector<std::string> names{};  ///< In lower case.
    bool are_all = false;              ///< False if only a server can compute further names.
};
/// Returns the custom settings that the calls may name other than by a constant.
computed_names computed_custom_names(std::span<const set_config_call> calls,
                                     std::span<const bound_value> parameters = {});

/// Converts a SET LOCAL, or a local set_config() from assignments_of(), to the form that outlasts
/// the transaction.
std::string as_session_level(std::string_view set);

/// Returns the call of set_config() for the `name` and `sql` of an assignment.
std::string as_call(std::string_view name, std::string_view sql);

/// Completes the facts of `sql`. A statement that assigns constants is treated like SET. One with
/// parameters gets variants of its facts (if_assigned, if_local, if_named), among which each Bind
/// chooses.
void resolve_set_config(std::string_view sql, query_facts& facts);

/// Returns true if the statement itself calls current_setting(), or runs a query from a string.
bool reads_settings(const statement_facts& facts);

}  // namespace pgtorii::routing
