#pragma once

#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/watched_descriptor.hpp"
#include "core/runtime/net/transport.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/error.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace pgtorii::core {

/// Where a server is, and how it is spoken to.
struct server_place {
    std::vector<ha::socket_address> addresses;  ///< Tried in their order.
    std::string host;                           ///< As configured: what its certificate must name.
    runtime::tls_context_ptr tls;               ///< Null: plain text.
    std::vector<std::string> hosts{};           ///< By address. If empty, all belong to `host`.
};

/// The way from nothing to a connection that may carry a start-up message: the addresses in their
/// order, then SSLRequest and the handshake. Its owner calls go_on() at first and after each event
/// of the transport, and sets the time limit. Home worker only.
///
/// A failed handshake is never followed by plain text. What a server says before it is verified is
/// read by nobody.
class server_dial {
public:
    /// Who is told when the socket is ready.
    struct listener {
        runtime::worker& home;
        runtime::event_set& events;
        std::uint32_t in_bit;
        std::uint32_t out_bit;
    };
    enum class state : std::uint8_t { waiting, connected, failed };

    /// All but `place` must outlive it.
    server_dial(runtime::transport& to, const listener& told, server_place place)
        : to_(to),
          told_(told),
          place_(std::move(place))
    {
    }

    state go_on();
    /// Of the last address that was tried.
    error_code failure() const { return failure_; }
    /// The one that it is connected to.
    const ha::socket_address& address() const { return place_.addresses[next_ - 1]; }
    const std::string& host() const
    {
        return place_.hosts.empty() || next_ == 0 ? place_.host : place_.hosts[next_ - 1];
    }

private:
    enum class stage : std::uint8_t { closed, connecting, asking, encrypting, connected };

    void begin_next();
    void end_connecting();
    bool take_answer();
    bool shake_hands();
    void fail(error_code why);

    runtime::transport& to_;
    listener told_;
    server_place place_;
    std::size_t next_ = 0;
    stage stage_ = stage::closed;
    error_code failure_ = ha::errc::name_unresolved;
};

}  // namespace pgtorii::core
