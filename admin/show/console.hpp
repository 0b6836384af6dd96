#pragma once

#include "admin/show/console_tables.hpp"
#include "core/process/operations.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "protocol/writer.hpp"

#include <string>
#include <string_view>

namespace pgtorii::admin {

/// An admin console with the commands, columns and messages of PgBouncer 1.18, for existing
/// monitoring tools and users. Control thread only.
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
    runtime::awaitable<> sample();
    runtime::awaitable<> show(std::string_view what, bool is_admin, protocol::message_buffer& out);
    runtime::awaitable<std::string> execute(const core::console_request& query, std::string keyword,
                                            std::string database, protocol::message_buffer& out);
    runtime::awaitable<std::string> pause(const core::console_request& query, std::string database);
    std::string resume(const std::string& database);
    bool is_known_database(const std::string& database) const;

    core::operations& proxy_;
    stats_period period_;
};

}  // namespace pgtorii::admin
