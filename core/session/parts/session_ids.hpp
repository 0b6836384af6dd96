#pragma once

#include "core/session/parts/checkout.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/session_record.hpp"
#include "core/session/request/process_id_rewrite.hpp"
#include "core/session/request/session_work.hpp"
#include "core/session/worker/session_census.hpp"
#include "protocol/server_messages.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// Serves the statements that use pgtorii's session IDs as process IDs. It finds the sessions that
/// they name, gives the server a rewritten text, and signals those sessions when the server's
/// replies show that this is permitted.
class session_ids {
public:
    struct sent_signal {
        planned_signal signal;
        inquiry_ptr receipt;  ///< Answered when the target's worker has delivered the signal.
    };

    session_ids(const client& owner, const session_record& record, const checkout& checkout,
                session_work& work)
        : client_(owner),
          record_(record),
          checkout_(checkout),
          work_(work)
    {
    }

    // Analysis. While another worker has yet to answer, the request waits as it does for the
    // catalog, and is then analyzed again.
    void look_up_for_query(std::string_view sql);
    void look_up_for_bind(request_message& item, std::span<const std::byte> body);
    bool awaits_lookup() const;
    /// Returns true if the request that is about to be sent names a session.
    bool has_lookups() const { return !lookups_.empty(); }

    // Sending.
    /// Returns the text to send in place of a Query, or nullopt.
    std::optional<std::string> rewrite_query(const server_connection& server, std::string_view sql);
    /// Returns the statement that replaces the client's on the server for one Bind, or nullopt.
    std::optional<prepared_statement> rewrite_for_bind(const server_connection& server,
                                                       const request_message& item);
    /// Sends the privilege checks before an Execute. The portal's own success proves nothing,
    /// because SQL may have replaced it by a cursor of the same name.
    void send_checks(server_connection& server, const request_message& item) const;

    // Replies.
    /// Sends the signals of a statement of the Query, which has completed with `tag`.
    void on_completion(std::size_t index, std::string_view tag)
    {
        send_signals(signals_of(index), tag);
    }
    /// Sends the signals of a portal. The tag is empty if it is suspended.
    void on_completion(const prepared_ptr& statement, std::string_view tag)
    {
        send_signals(signals_of(statement), tag);
    }
    /// Sends the signal that a warning announces. Returns false for any other notice.
    bool on_notice(const protocol::error_fields& notice, const protocol::step& reply);
    /// Returns the signals of the current request, whose delivery the caller awaits.
    std::vector<sent_signal> take_sent() { return std::exchange(sent_, {}); }

private:
    using signal_list = std::vector<planned_signal>;
    struct bound_portal {
        process_arguments arguments;
        signal_list signals;
    };

    void look_up_sessions(const routing::process_id_uses& uses, process_arguments& arguments);
    bool choose_own_id(const server_connection& server, const routing::process_id_uses& uses) const;
    rewrite_options options_for(const server_connection& server,
                                const routing::process_id_uses& uses, bool has_successor) const;
    signal_list* signals_of(std::size_t index);
    signal_list* signals_of(const prepared_ptr& statement);
    void send_signal(planned_signal signal);
    void send_signals(signal_list* signals, std::string_view tag);

    const client& client_;
    const session_record& record_;
    const checkout& checkout_;
    session_work& work_;
    std::map<std::uint32_t, inquiry_ptr> lookups_;  // by session ID, until the statement is sent
    // By each portal's private copy of its statement.
    std::map<std::weak_ptr<const prepared_statement>, bound_portal, std::owner_less<>> portals_;
    std::map<std::size_t, signal_list> query_signals_;  // by statement index
    std::vector<sent_signal> sent_;
};

}  // namespace pgtorii::core
