#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/peers/peer_network_io.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Requests of one topic to one other watchdog node, outside the consensus. Older versions ignore
/// topics that they do not know. Control thread only.
class peer_queries {
public:
    static constexpr std::size_t bytes_max = watchdog_message::bytes_max - 64;
    /// Returns a response of at most bytes_max.
    using handler = std::function<runtime::awaitable<std::string>(std::string request)>;

    struct topic {
        std::string_view prefix;  ///< Begins each message; must be a string literal.
        bool is_idempotent;       ///< A request is then repeated until it is answered.
    };

    /// The arguments must outlive this object. The handler runs in `tasks`.
    peer_queries(const consensus& machine, peer_network& network, runtime::task_group& tasks,
                 topic message_topic = {"", true});
    void serve(handler respond) { respond_ = std::move(respond); }

    /// Returns the other nodes that are reachable and can have clients.
    std::vector<int> serving_peers() const;
    /// Returns nullopt if the node does not respond within `limit`.
    runtime::awaitable<std::optional<std::string>> ask(int peer, std::string request,
                                                       clock::duration limit);

private:
    void receive(int peer, std::string_view text);
    runtime::awaitable<> respond(int peer, std::uint64_t number, std::string request);

    const consensus& consensus_;
    peer_network& network_;
    runtime::task_group& tasks_;
    topic topic_;
    handler respond_;
    std::uint64_t last_number_;
    std::map<std::uint64_t, std::optional<std::string>> responses_;  // to pending requests
    std::size_t running_count_ = 0;                                  // calls of the handler
};

}  // namespace pgtorii::ha
