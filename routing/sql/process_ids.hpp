#pragma once

#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// Finds where a statement asks for a process ID or uses one. All views point into its text.

namespace pgtorii::routing {

/// An integer constant or a parameter, with its casts and parentheses.
struct integer_operand {
    std::string_view text;
    std::uint32_t value = 0;  ///< The constant, or the number of the parameter.
    bool is_parameter = false;
};

/// A call of pg_cancel_backend() or pg_terminate_backend() that is evaluated for each result row.
struct signal_call {
    std::string_view text;
    std::string_view arguments;  ///< With their parentheses.
    bool terminates = false;
    integer_operand process;
    /// The argument is the column of pg_stat_activity, which WHERE compares with `process`.
    bool is_by_view = false;
    std::optional<integer_operand> timeout;
};

/// A value that is compared with the process IDs in a system view, or passed to pg_blocking_pids().
struct process_filter {
    integer_operand process;
    bool excludes = false;
};

struct process_id_uses {
    std::vector<std::string_view>
        backend_pid_calls;  ///< Calls of pg_backend_pid() that are result columns.
    std::vector<signal_call> signals;
    std::vector<process_filter> filters;
    bool has_only_calls = false;  ///< The statement consists of `backend_pid_calls` and `signals`.
    /// The query reads pg_stat_activity, and ends with `WHERE pid = x`.
    bool has_sole_filter = false;
    /// The statement mentions pg_cancel_backend or pg_terminate_backend.
    bool may_signal = false;
};

/// Returns false if find_process_ids() would find nothing, even in what the statement executes.
bool may_use_process_ids(const statement_facts& facts);
/// Reads one valid statement. Finds nothing if its tokens could depend on a setting.
process_id_uses find_process_ids(std::string_view sql);
/// Returns `query` with the arguments of an EXECUTE command in place of its parameters, or an
/// empty string unless these are one integer constant for each parameter.
std::string inline_arguments(std::string_view execute, std::string_view query);
/// Reads a nonnegative integer in text format.
std::optional<std::uint32_t> read_integer(std::string_view text);

/// Returns false for a long text, or if a server might split it into other tokens or statements.
bool has_unambiguous_tokens(std::string_view sql);

}  // namespace pgtorii::routing
