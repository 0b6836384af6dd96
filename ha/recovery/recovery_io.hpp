#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/recovery/recovery_plan.hpp"
#include "ha/recovery/recovery_progress.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/observation.hpp"
#include "ha/view/refusal.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <string>

namespace pgtorii::ha {

/// Online recovery: rebuilds a down server as a copy of the primary, without interrupting clients.
/// The extension pgpool_recovery runs scripts from the primary's data directory, which do the work.
/// Only one recovery runs at a time. Control thread only.
class recovery {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    /// Lets clients use the node again.
    using attacher = std::function<runtime::awaitable<outcome>(int node)>;

    /// Each step is published on `published`.
    recovery(boost::asio::io_context& control, shared_recovery_progress& published,
             attacher attach);

    /// Sets the TLS context for new connections; null disables TLS.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }

    /// Waits until the node is attached, which may take hours, or returns the error. The recovery
    /// continues if the awaiting task is canceled.
    runtime::awaitable<outcome> recover(cluster_view_ptr view, settings_ptr settings, int node);

    /// Aborts a running recovery. A script that is running on the primary continues, but no further
    /// step follows.
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }

private:
    struct job;
    struct primary_connection;
    using job_ptr = std::shared_ptr<job>;

    runtime::awaitable<void> carry_out(job_ptr task);
    runtime::awaitable<outcome> run_steps(const recovery_plan& plan);
    runtime::awaitable<outcome> run_scripts(const recovery_plan& plan);
    runtime::awaitable<std::string> log_in(primary_connection& source_server,
                                           const recovery_plan& plan);
    runtime::awaitable<outcome> wait_for_target(const recovery_plan& plan);
    runtime::awaitable<observation> probe_target(const recovery_plan& plan);
    void finish(job& task);
    void enter(recovery_step step, const recovery_plan& plan, std::string failure = {});

    runtime::executor home_;
    shared_recovery_progress& published_;
    attacher attach_;
    runtime::tls_context_ptr tls_;
    /// A recovery is running.
    bool is_busy_ = false;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
