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

/// What the failover rehearsal collects on one server.
struct rehearsal_facts {
    struct rejection {
        std::string user;
        ha::observation seen;
    };
    std::optional<int> free_slot_count{};
    /// A hash of the lines of pg_hba.conf that apply to clients. Empty: they cannot be read.
    std::string client_rules{};
    /// The first user of pool_passwd that the primary accepts and this server does not.
    std::optional<rejection> rejected_client{};
    std::map<int, stream_test> streams{};  ///< By candidate.
};

}  // namespace pgtorii::admin::check
