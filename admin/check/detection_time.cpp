#include "admin/check/detection_time.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <limits>

namespace pgtorii::admin::check {
namespace {

/// Failure detection times in seconds; infinite if no setting limits them.
struct detection_time {
    double lost_host = 0;    ///< The host accepts no TCP connection.
    double hung_server = 0;  ///< The server accepts connections, but does not respond.
};

/// Converts a period or timeout to seconds. Zero disables it, and becomes infinity.
double seconds_or_never(std::chrono::milliseconds setting)
{
    return setting.count() == 0 ? std::numeric_limits<double>::infinity()
                                : std::chrono::duration<double>{setting}.count();
}

/// Returns the worst-case detection times, given how ha::cluster_state schedules its checks.
detection_time detection_time_of(const ha::node_config& node)
{
    using namespace std::chrono_literals;
    const double replication_check_period =
        seconds_or_never(node.checks_writes && node.look_period == 0ms ? 10s : node.look_period);
    const double timeout = seconds_or_never(node.check_timeout);
    const double delay = seconds_or_never(std::max(node.retry_delay, 100ms));
    const auto total = [&](double attempt) {
        // A failed replication check starts a health check at once.
        const double wait = node.health_period == 0ms
                                ? replication_check_period
                                : std::min(seconds_or_never(node.health_period),
                                           std::max(replication_check_period + attempt, timeout));
        // A probe that has already connected waits for health_check_timeout.
        const double first = std::max(wait + attempt, timeout);
        return node.failure_count_max == 0 ? first
                                           : first + node.failure_count_max * (delay + attempt);
    };
    return {total(std::min(seconds_or_never(node.connect_timeout), timeout)), total(timeout)};
}

}  // namespace

std::string describe_detection(const configuration& conf)
{
    detection_time longest;
    for (const auto& node : conf.cluster.nodes) {
        if (!node.is_configured) continue;
        const auto own = detection_time_of(node);
        if (std::isinf(own.lost_host))
            return fmt::format(
                "failure detection: no time limit for node {}, because {} 0", node.id,
                node.check_timeout.count() == 0 ? "health_check_timeout is"
                                                : "health_check_period and sr_check_period are");
        longest = {std::max(longest.lost_host, own.lost_host),
                   std::max(longest.hung_server, own.hung_server)};
    }
    return fmt::format(
        "failure detection: at most {:g} s for a lost host, and {:g} s for a hung server{}",
        longest.lost_host, longest.hung_server,
        conf.values.use_watchdog
            ? "; if the watchdog leader is lost too, a failover also waits for an election"
            : "");
}

}  // namespace pgtorii::admin::check
