#include "core/session/request/process_id_rewrite.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::string_view cancel_denied = "permission denied to cancel query";
constexpr std::string_view terminate_denied = "permission denied to terminate process";
constexpr std::string_view ambiguous_id = "process ID is ambiguous";
constexpr std::string_view own_backend_pid = "pg_catalog.pg_backend_pid()";

/// Returns an SQL expression that is true if the caller may signal `target`, and otherwise raises
/// an error. No search_path or encoding changes its meaning.
std::string signal_permission(const session_process& target, bool terminates, std::uint32_t named,
                              int node)
{
    std::string role;
    for (const char c : target.role) role += fmt::format("{:02x}", static_cast<unsigned char>(c));
    // The ID of a process on another server may also be in use on this one.
    std::string ambiguity;
    if (named != target.id && named != target.backend_pid(node)) {
        ambiguity = fmt::format(
            " WHEN EXISTS (SELECT FROM pg_catalog.pg_stat_get_activity({})) THEN 'pgtorii: {}'",
            named, ambiguous_id);
    }
    return fmt::format(
        "CAST(CASE{} WHEN EXISTS (SELECT FROM pg_catalog.pg_roles r WHERE CASE WHEN r.rolsuper"
        " THEN r.rolname OPERATOR(pg_catalog.=) CURRENT_USER"
        " ELSE r.rolname OPERATOR(pg_catalog.=) pg_catalog.convert_from(pg_catalog.decode('{}',"
        " 'hex'), pg_catalog.getdatabaseencoding())::pg_catalog.name"
        " AND (pg_catalog.pg_has_role(r.oid, 'USAGE')"
        " OR pg_catalog.pg_has_role('pg_signal_backend', 'USAGE')) END)"
        " THEN 'true' ELSE 'pgtorii: {}' END AS boolean)",
        ambiguity, role, terminates ? terminate_denied : cancel_denied);
}

class process_id_rewriter {
public:
    process_id_rewriter(const routing::process_id_uses& uses, const process_arguments& arguments,
                        const rewrite_options& options)
        : uses_(uses),
          arguments_(arguments),
          options_(options)
    {
    }

    rewritten_statement rewrite(std::string_view sql) &&
    {
        if (options_.replaces_own_id) {
            for (const auto each : uses_.backend_pid_calls)
                replace(each, std::to_string(options_.own_id));
        }
        for (const auto& each : uses_.signals) rewrite_signal(each);
        for (const auto& each : uses_.filters) rewrite_filter(each);
        for (const auto& [begin, edit] : edits_) {
            result_.sql.append(sql.begin(), begin).append(edit.second);
            sql = {begin + edit.first, sql.end()};
        }
        result_.sql.append(sql);
        return std::move(result_);
    }

private:
    const session_process* session_of(const routing::integer_operand& operand) const
    {
        const auto found = arguments_.sessions.find(arguments_.value_of(operand).value_or(0));
        return found == arguments_.sessions.end() ? nullptr : &found->second;
    }

    /// Replaces the SQL expression `old` by `value`. The unused ELSE branch keeps the name of the
    /// column and the types of the parameters.
    void replace(std::string_view old, std::string_view value)
    {
        edits_.try_emplace(
            old.begin(), old.size(),
            fmt::format(" CAST(CASE WHEN true THEN {} ELSE {} END AS integer)", value, old));
    }

    void rewrite_signal(const routing::signal_call& call)
    {
        const auto* const target = session_of(call.process);
        const auto named = arguments_.value_of(call.process).value_or(0);
        const auto timeout = call.timeout ? arguments_.value_of(*call.timeout) : 0;
        if (!target || !timeout || (call.is_by_view && named != target->id)) return;
        if (target->id == options_.own_id) return replace(call.process.text, own_backend_pid);
        if (call.is_by_view) {
            // The process ID comes from pg_stat_activity. Without further conditions, any one row
            // can stand for the target session. Its idle process on this server does not describe a
            // statement that runs on another server.
            const bool is_elsewhere =
                target->active_node >= 0 && target->active_node != options_.node;
            const auto pid = is_elsewhere ? 0 : target->backend_pid(options_.node);
            const bool takes_own_row = pid == 0 && uses_.has_sole_filter;
            replace(call.process.text,
                    takes_own_row ? std::string{own_backend_pid} : std::to_string(pid));
        }
        const auto* const function =
            call.terminates ? "pg_catalog.pg_terminate_backend" : "pg_catalog.pg_cancel_backend";
        const auto permission = signal_permission(*target, call.terminates, named, options_.node);
        const auto id = *timeout > 0 ? fmt::format("({}, {})", target->id, *timeout)
                                     : fmt::format("({})", target->id);
        // The server checks the EXECUTE privilege even for a branch that it never takes.
        const auto checked = [&](std::string_view value, std::string_view arguments) {
            return fmt::format(
                " CAST(CASE WHEN {0} THEN {1} WHEN {2}{3} THEN false ELSE {2}{4} END AS boolean)",
                permission, value, function, id, arguments);
        };
        // Drop the client's arguments from a Query, because they could raise the "unknown PID"
        // warning that confirms the permission.
        const bool is_confirmed_by_warning = options_.has_successor && uses_.has_only_calls &&
                                             uses_.signals.size() == 1 &&
                                             uses_.backend_pid_calls.empty();
        const bool drops_arguments = is_confirmed_by_warning && arguments_.parameters.empty();
        edits_.try_emplace(
            call.text.begin(), call.text.size(),
            checked(is_confirmed_by_warning ? fmt::format("NOT {}{}", function, id) : "true",
                    drops_arguments ? id : call.arguments));
        result_.signals.push_back({.target = *target,
                                   .terminates = call.terminates,
                                   .timeout = std::chrono::milliseconds{*timeout},
                                   .check = "SELECT" + checked("true", id),
                                   .is_confirmed_by_warning = is_confirmed_by_warning});
    }

    void rewrite_filter(const routing::process_filter& filter)
    {
        const auto* const target = session_of(filter.process);
        if (!target || arguments_.value_of(filter.process) != target->id) return;
        if (target->id == options_.own_id) return replace(filter.process.text, own_backend_pid);
        // The process may serve another client by the time a signal would reach it, so do not
        // select it for one.
        const auto pid = target->backend_pid(options_.node);
        if (pid != 0 && (filter.excludes || !uses_.may_signal))
            replace(filter.process.text, std::to_string(pid));
    }

    const routing::process_id_uses& uses_;
    const process_arguments& arguments_;
    const rewrite_options& options_;
    std::map<const char*, std::pair<std::size_t, std::string>> edits_;  // old length, new text
    rewritten_statement result_;
};

}  // namespace

std::optional<std::uint32_t>
process_arguments::value_of(const routing::integer_operand& operand) const
{
    if (!operand.is_parameter) return operand.value;
    if (operand.value == 0 || operand.value > parameters.size()) return std::nullopt;
    return parameters[operand.value - 1];
}

rewritten_statement rewrite_process_ids(std::string_view sql, const routing::process_id_uses& uses,
                                        const process_arguments& arguments,
                                        const rewrite_options& options)
{
    return process_id_rewriter{uses, arguments, options}.rewrite(sql);
}

std::optional<protocol::pg_error> signal_refusal(std::string_view message)
{
    const auto contains = [message](std::string_view text) {
        return message.contains(fmt::format("pgtorii: {}", text));
    };
    if (contains(ambiguous_id)) {
        return protocol::pg_error{
            .sqlstate = "55000",
            .message = std::string{ambiguous_id},
            .detail = "A process of the primary has this ID, and a session has received it from "
                      "another server.",
            .hint = "Use the session ID, or select the process from pg_stat_activity."};
    }
    if (!contains(cancel_denied) && !contains(terminate_denied)) return std::nullopt;
    return protocol::pg_error{
        .sqlstate = "42501",
        .message = std::string{contains(cancel_denied) ? cancel_denied : terminate_denied},
        .detail = "This needs the privileges of the session's role or of \"pg_signal_backend\". "
                  "Only a superuser may signal the session of a superuser."};
}

}  // namespace pgtorii::core
