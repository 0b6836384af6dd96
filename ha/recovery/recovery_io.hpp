#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/runtime/tls_context.hpp"
#include "ha/recovery/recovery_board.hpp"
#include "ha/recovery/recovery_plan.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/observation.hpp"
#include "ha/view/refusal.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <string>

namespace pgtorii::ha {

/// Online recovery: brings a server back that is down, as a copy of the primary, while clients go
/// on. Scripts in the primary's data directory do the work; PostgreSQL runs them, by the extension
/// pgpool_recovery. One at a time.
///
/// Belongs to the control thread, except where a function says otherwise.
class recovery {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    /// Lets clients use the node again.
    using attacher = std::function<runtime::awaitable<outcome>(int node)>;

    /// `board` hears of each step.
    recovery(boost::asio::io_context& control, recovery_board& board, attacher attach);

    /// For connections to come; null: plain text.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }

    /// Returns when the node is attached, or with the reason why it is not: perhaps after hours.
    /// The recovery goes on when the awaiting task is cancelled.
    runtime::awaitable<outcome> recover(cluster_view_ptr view, settings_ptr settings, int node);

    /// Ends a recovery that is under way. A script that runs on the primary goes on there, and
    /// nothing follows it.
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }

private:
    struct errand;
    struct channel;
    using errand_ptr = std::shared_ptr<errand>;

    runtime::awaitable<void> carry_out(errand_ptr what);
    runtime::awaitable<outcome> bring_back(const recovery_plan& plan);
    runtime::awaitable<outcome> run_scripts(const recovery_plan& plan);
    runtime::awaitable<std::string> log_in(channel& at, const recovery_plan& plan);
    runtime::awaitable<outcome> wait_for_target(const recovery_plan& plan);
    runtime::awaitable<observation> look_at_target(const recovery_plan& plan);
    void finish(errand& what);
    void enter(recovery_step step, const recovery_plan& plan, std::string failure = {});

    runtime::executor home_;
    recovery_board& board_;
    attacher attach_;
    runtime::tls_context_ptr tls_;
    bool is_busy_ = false;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
