#pragma once

#include "core/links/link_home.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/task.hpp"
#include "protocol/writer.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::core {

/// A pool's server connection, checked out for internal queries that belong to no session. Only its
/// own worker may use it. Destroying it closes the connection and returns the pool slot.
class internal_connection {
public:
    struct error {
        enum class kind : std::uint8_t {
            busy,  ///< A connection limit is reached.
            no_server,
            not_admitted,  ///< The server has refused the login.
            query_failed,
        };
        kind what;
        std::string message;
        std::string sqlstate{};
        std::uint32_t tag = 0;  ///< Identifies the failed query.
    };
    using outcome = std::optional<error>;
    /// Takes the body of a DataRow. Returns false if it is malformed.
    using row_handler = std::function<bool(std::uint32_t tag, std::span<const std::byte> body)>;

    explicit internal_connection(link_home& home);
    ~internal_connection() { close(); }
    internal_connection(const internal_connection&) = delete;
    internal_connection& operator=(const internal_connection&) = delete;

    /// Checks out an idle connection unless `must_be_new`, or opens one.
    runtime::task<outcome> open(std::shared_ptr<pool> target, int node, bool must_be_new = false);
    /// Works like open(), but waits a moment if a connection limit is reached.
    runtime::task<outcome> open_with_retry(std::shared_ptr<pool> target, int node);
    /// Returns null if no connection is checked out.
    server_connection* link() const { return link_.get(); }

    // These collect messages for the next exchange().
    void query(std::string_view sql, std::uint32_t tag = 0);
    /// Runs a statement. Prepares it first, unless the connection already has it under `name`.
    void execute(const std::string& name, std::string_view sql,
                 std::span<const std::optional<std::string_view>> parameters, std::uint32_t tag);
    void sync();
    /// Sends the collected messages and reads the replies. Closes the connection after a failure.
    runtime::task<outcome> exchange(row_handler on_row = {});

    /// Returns the connection to its pool if it is idle, and otherwise closes it.
    void release();
    void close();

    /// Waits for that time, or until interrupt(). Returns false if the time has passed.
    runtime::task<bool> pause(clock::duration length);
    void interrupt();
    /// Called when the state of the servers changes. Ends a wait if the server is marked down,
    /// since a hung server would never respond.
    void on_view_changed();
    /// The limit for opening and for each exchange.
    std::chrono::milliseconds time_limit() const;

private:
    runtime::task<bool> wait();
    runtime::task<outcome> log_in();
    runtime::task<outcome> read_replies(const row_handler& on_row);
    outcome take_messages(const row_handler& on_row);

    link_home& home_;
    runtime::event_set events_;
    runtime::deadline deadline_;
    std::shared_ptr<pool> pool_;
    link_pool::look_up_turn slot_ = link_pool::look_up_turn::none;
    std::unique_ptr<server_connection> link_;
    protocol::message_buffer out_;
    std::vector<std::byte> received_;
};

}  // namespace pgtorii::core
