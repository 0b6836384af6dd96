#pragma once

#include "core/base/clock.hpp"
#include "core/statistics/node_counters.hpp"

#include <array>
#include <chrono>
#include <cstdint>
#include <numeric>

namespace pgtorii::core {

/// Finds the nodes that look idle only because their statements fail. Belongs to one worker.
class failure_rates {
public:
    /// Returns true if more than a quarter of the node's recent statements have failed.
    bool is_failing(const node_counters& counters, int node, clock::time_point now)
    {
        constexpr std::uint64_t sample_size_min = 8;
        auto& last = nodes_.at(static_cast<std::size_t>(node));
        if (now < last.valid_until) return last.is_failing;
        const auto counts = counters.of(node);
        const auto statements = std::reduce(counts.statements.begin(), counts.statements.end());
        const auto errors = std::reduce(counts.errors.begin(), counts.errors.end());
        if (statements - last.statements >= sample_size_min) {
            last = {.valid_until = now + std::chrono::milliseconds{10},
                    .statements = statements,
                    .errors = errors,
                    .is_failing = 4 * (errors - last.errors) > statements - last.statements};
        }
        return last.is_failing;
    }

private:
    struct sample {
        clock::time_point valid_until{};
        std::uint64_t statements = 0;
        std::uint64_t errors = 0;
        bool is_failing = false;
    };
    std::array<sample, node_counters::node_count_max> nodes_;
};

}  // namespace pgtorii::core
