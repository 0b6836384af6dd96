#include "ha/failover/record_file_io.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/consensus/agreed_record.hpp"
#include "ha/consensus/consensus_file.hpp"
#include "ha/view/state_file_io.hpp"
#include "ha/view/status_file_io.hpp"

#include <fmt/format.h>

#include <unistd.h>

namespace pgtorii::ha {

cluster_record load_record(const config::settings& settings)
{
    const auto path = work_file(settings, failover_file::name);
    const auto read =
        read_persistent_state(read_work_file(path, agreed_state::total_bytes_max * 2));
    if (read.memory == file_condition::lost) {
        runtime::log::write(
            config::message_level::warning, {},
            {.message = fmt::format("ignoring state file \"{}\"", path),
             .detail = "The file is corrupt, or was written by a later version.",
             .hint = "If a failover was in progress, check the primary with SHOW POOL_NODES."});
    }
    return record_of(read.state);
}

record_file::record_file(runtime::executor home, const config::settings& settings,
                         std::uint64_t stored_epoch)
    : home_(home),
      path_(work_file(settings, failover_file::name)),
      stored_epoch_(stored_epoch)
{
}

runtime::awaitable<void> record_file::store(const cluster_record& record)
{
    // Writes must not overlap, or an older text could replace a newer one.
    if (writing_ && !writing_->is_over()) co_return;
    // If this node later joins a watchdog, the highest epoch counts as the newest state.
    persistent_state memory;
    memory.state = with_record({}, record);
    memory.state.id.number = record.epoch;
    writing_.emplace(
        home_, [path = path_, text = text_of(memory), is_obsolete = record.epoch != stored_epoch_] {
            auto problem = write_state_file(path, text);
            // A missing file is safer than one that names a former primary, and unlink() works on a
            // full disk.
            if (problem && is_obsolete) ::unlink(path.c_str());
            return problem;
        });
    const auto until = clock::now() + std::chrono::seconds{2};
    while (!writing_->is_over() && clock::now() < until) co_await writing_->wait(until);
    const bool is_over = writing_->is_over();
    const auto outcome = writing_->take();
    if (is_over) writing_.reset();
    const bool is_written = outcome && !*outcome;
    if (is_written) stored_epoch_ = record.epoch;
    if (std::exchange(is_stale_, !is_written) || is_written) co_return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message = fmt::format("could not write state file \"{}\"", path_),
         .detail = outcome ? (*outcome)->message : "The disk does not respond.",
         .hint = "After a restart pgtorii will not know which server is the primary. Set work_dir "
                 "to a directory that this process may write to."});
}

}  // namespace pgtorii::ha
