#pragma once

#include "core/links/server_connection.hpp"
#include "core/session/request/session_work.hpp"
#include "core/session/worker/worker_context.hpp"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

using protocol::consumer;

/// Builds pgtorii's own messages for a server connection, and records their expected replies there.
/// They are built in the worker's scratch buffer, so send() or queue() must precede any wait.
class internal_messages {
public:
    internal_messages(worker_context& worker, server_connection& server,
                      consumer who = consumer::internal)
        : out_(worker.replies),
          server_(server),
          consumer_(who)
    {
    }

    /// Sets the consumer of the following messages.
    internal_messages& to(consumer who)
    {
        consumer_ = who;
        return *this;
    }

    /// A Query drops the unnamed statement on the server, but not in the session.
    internal_messages& query(std::string_view sql);
    internal_messages& parse(std::string_view name, std::string_view sql,
                             std::span<const std::uint32_t> types = {}, std::uint32_t tag = 0);
    internal_messages& bind(std::string_view portal, std::string_view statement);
    internal_messages& describe_statement(std::string_view name, std::uint32_t tag = 0);
    internal_messages& describe_portal(std::string_view name);
    internal_messages& execute(std::string_view portal, std::uint32_t tag = 0);
    internal_messages& close_statement(std::string_view name);
    internal_messages& close_portal(std::string_view name);
    internal_messages& sync();
    internal_messages& flush();

    /// Runs statements as part of an extended request, without touching the unnamed objects.
    /// `tag` is that of the Execute.
    internal_messages& run(std::string_view sql, std::uint32_t tag = 0);
    internal_messages& run_each(std::span<const std::string> statements);
    /// The same for a query that stays prepared under `name`.
    internal_messages& run_prepared(const std::string& name, std::string_view sql);
    /// Parses a statement without running it.
    internal_messages& only_parse(std::string_view sql);
    /// Opens the unnamed portal and runs it to its end. `arguments` are the parameters and formats
    /// of a Bind.
    internal_messages& run_portal(const prepared_statement& statement, std::string_view arguments);
    /// Closes a prepared statement that the connection is recorded to have.
    internal_messages& drop_statement(const std::string& name);

    void send();
    /// Leaves the messages in the connection's output, which the caller must flush.
    void queue();

private:
    internal_messages& expect(protocol::expected_kind kind, std::uint32_t tag = 0);

    protocol::message_buffer& out_;
    server_connection& server_;
    consumer consumer_;
    bool has_parse_ = false;  // since the last Sync
};

/// Returns true if an Execute without a Sync leaves a transaction block that the next Query does
/// not end. PostgreSQL 18 runs a pipeline in an implicit block, which only a Sync or COMMIT closes.
inline bool keeps_implicit_block(const server_connection& server)
{
    return server.major_version == 0 || server.major_version >= 18;
}

/// Sends the client's messages that were rewritten in `worker.replies`, and clears that buffer.
void send_buffered(worker_context& worker, server_connection& server);

inline void send_internal_query(worker_context& worker, server_connection& server,
                                std::string_view sql)
{
    internal_messages{worker, server}.query(sql).send();
}

/// Sends a Flush, unless nothing was sent since the last one.
void send_flush(worker_context& worker, session_work& work, server_connection& server);

/// Rolls back a standby's part of a transaction that has ended on the primary, without waiting.
/// Settings that the transaction has committed are replayed there later.
void roll_back_on_standby(worker_context& worker, server_connection& server);

}  // namespace pgtorii::core
