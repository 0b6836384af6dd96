#pragma once

#include "ha/view/observation.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace pgtorii::admin::check {

/// The result of a replication connection from one server's host to a failover candidate.
struct stream_test {
    enum class outcome : std::uint8_t { connected, failed, untested };
    outcome what = outcome::untested;
    std::string cause{};
    std::string hint{};
};

/// The results of trying the connections that one server would make or get after a failover.
struct rehearsal_facts {
    struct rejection {
        std::string user;
        ha::observation observed;
    };
    /// The first user of pool_passwd that the primary accepts and this server does not.
    std::optional<rejection> rejected_client{};
    /// The tests of replication from each failover candidate to this server, by the candidate's
    /// node ID.
    std::map<int, stream_test> streams{};
};

}  // namespace pgtorii::admin::check
