#pragma once

#include "config/parameters/settings.hpp"
#include "config/text/problem.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/control/executor.hpp"
#include "ha/record/cluster_record.hpp"

#include <optional>
#include <string>

namespace pgtorii::ha {

/// Reads any version of pgtorii_ha. If the file is unusable, logs why and returns an empty record.
/// It blocks, so call it only at startup.
cluster_record load_record(const config::settings& settings);

/// Writes the state file pgtorii_ha when there is no watchdog. Control thread only.
class record_file {
public:
    record_file(runtime::executor home, const config::settings& settings,
                std::uint64_t stored_epoch);

    /// Writes with fsync and rename. A full or hanging disk must not stop a failover: after a
    /// failure, or two seconds, it logs a warning and returns.
    runtime::awaitable<void> store(const cluster_record& record);
    /// Returns true if the last write has failed, so that the file is out of date.
    bool is_stale() const { return is_stale_; }

private:
    runtime::executor home_;
    std::string path_;
    std::uint64_t stored_epoch_;
    std::optional<runtime::background_job<std::optional<config::problem>>> writing_;
    bool is_stale_ = false;
};

}  // namespace pgtorii::ha
