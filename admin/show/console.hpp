#pragma once

#include "admin/show/console_command.hpp"
#include "admin/show/console_tables.hpp"
#include "core/process/operations.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "protocol/writer.hpp"

#include <functional>
#include <string>
#include <string_view>

namespace pgtorii::admin {

/// An admin console with the commands and messages of PgBouncer 1.25, for existing monitoring tools
/// and users. Its columns are those of 1.18 unless console_extended_columns is on. Control thread
/// only.
class console {
public:
    /// `proxy` must outlive this object.
    explicit console(core::operations& proxy) : proxy_(proxy) {}

    /// Starts sampling the statistics from which averages are computed.
    void start();
    /// Executes a command, and returns the protocol messages of the response, without
    /// ReadyForQuery.
    runtime::awaitable<std::string> answer(core::console_request query);

private:
    /// A command that is being executed.
    struct call {
        const core::console_request& query;
        const console_command& command;
        protocol::message_buffer& out;
    };
    /// The error message of a command, or an empty string on success.
    using outcome = runtime::awaitable<std::string>;
    struct action;

    static const action* find_action(std::string_view keyword);
    runtime::awaitable<> sample();
    outcome show(call asked);
    outcome execute(call asked);
    std::string check_database(const console_command& command) const;
    /// Takes a census until `is_over` holds for one.
    outcome wait_for_census(call asked, std::function<bool(const core::census&)> is_over);

    outcome set(call asked);
    outcome reload(call asked);
    outcome pause(call asked);
    outcome resume(call asked);
    outcome set_disabled(call asked);
    outcome reconnect(call asked);
    outcome wait_close(call asked);
    outcome kill(call asked);
    outcome kill_client(call asked);
    outcome shut_down(call asked);

    core::operations& proxy_;
    stats_period period_;
};

}  // namespace pgtorii::admin
