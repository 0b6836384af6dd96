#pragma once

#include "core/base/clock.hpp"

#include <boost/json/object.hpp>

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>

namespace pgtorii::admin {

struct server_sample {
    std::uint64_t statements = 0;  ///< The total since startup.
    bool has_lag = false;
    std::int64_t lag_bytes = 0;
    std::chrono::duration<double> lag_time{};
};

struct load_sample {
    clock::time_point time{};
    std::uint64_t queries = 0;                  ///< The total since startup.
    std::chrono::duration<double> wait_time{};  ///< The total since startup.
    std::size_t waiting_clients = 0;
    std::map<int, server_sample> servers{};  ///< By node id.
};

/// Keeps the last five minutes of load and lag for the plots of the status page. No I/O.
class sample_ring {
public:
    static constexpr std::chrono::seconds period{2};
    static constexpr std::size_t interval_count_max = 150;

    /// `sample` must be later than the previous one.
    void add(load_sample sample);
    /// Returns the body of /api/samples, which has a value for each interval between two samples.
    boost::json::object to_json(clock::time_point now, bool is_lag_in_seconds) const;

private:
    std::deque<load_sample> samples_;
};

}  // namespace pgtorii::admin
