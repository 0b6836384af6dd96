#pragma once

#include "config/settings.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/runtime/tls_context.hpp"
#include "ha/failover/failover_machine.hpp"
#include "ha/monitor/monitor_io.hpp"
#include "ha/view/failover_history.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Carries out what failover_machine orders: scripts, promotions, standbys that get another sender.
/// Nothing here holds anybody up. Control thread only.
///
/// In a watchdog only the leader does anything, and a majority must have agreed on what its machine
/// remembers before an order is given. A new leader begins with what is agreed. Scripts of the last
/// one may still run: they can only promote the server that was named, and the new one names it
/// again.
class failover {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    /// Returns when no transaction is open on this server any more; or, at the latest after
    /// `limit`, who has one.
    using leaver =
        std::function<runtime::awaitable<std::string>(int node, std::chrono::milliseconds limit)>;

    /// Reads the file of before. `board` hears of all that has happened. `members` is null where
    /// there is no watchdog.
    failover(boost::asio::io_context& control, const config::settings& settings, monitor& servers,
             failover_board& board, leaver leave, watchdog* members = nullptr);

    void start();
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }
    /// For connections to come; null: plain text.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }

    /// A failover or switchover is under way, or about to begin.
    bool is_at_work() const { return has_news_ || machine_.is_at_work(); }

    /// Makes a standby the primary, without an error for any client if the present one is there.
    /// Returns when that is so, or why it is not. `until_left`: how long open transactions may
    /// take.
    runtime::awaitable<outcome> promote(int node, std::chrono::milliseconds until_left);

    /// The members of the watchdog have agreed on another state.
    void adopt(const agreed_state& agreed);

private:
    bool leads();
    void begin_anew();
    void put_aside(int node);
    bool wants_closed() const;
    bool is_saved() const;
    clock::time_point next_step() const;
    cluster_evidence present_sight();
    runtime::awaitable<void> work();
    runtime::awaitable<void> work_aside();
    void think();
    runtime::awaitable<bool> save();
    runtime::awaitable<std::string> leave_primary(int node);
    void give(failover_order what);
    runtime::awaitable<void> carry_out(failover_order what);
    runtime::awaitable<order_result> result_of(failover_order what);
    runtime::awaitable<order_result> run_command(std::string command);
    runtime::awaitable<order_result> promote_server(int node);
    runtime::awaitable<order_result> lead(int node, int leader);
    runtime::awaitable<order_result> position_of(int node);
    node_config config_of(int node) const;
    void on_news();

    runtime::executor home_;
    std::string path_;
    monitor& servers_;
    failover_board& board_;
    leaver leave_;
    runtime::tls_context_ptr tls_;
    watchdog* members_;
    std::uint64_t term_ = 0;            // in which this member leads, and machine_ was made
    std::uint64_t machine_number_ = 0;  // results for an earlier one don't count
    bool has_announced_ = false;        // a switchover: members begin no transactions ...
    bool has_closed_ = false;           // ... and then write nothing
    int aside_node_ = -1;               // the old primary, while another one is promoted
    bool is_asked_ = false;             // promote() waits
    std::vector<bool> was_usable_;      // by node id, as the members saw it
    failover_memory adopted_;
    failover_machine machine_;
    failover_memory saved_;
    bool save_has_failed_ = false;  // and the log has been told
    bool has_news_ = false;
    runtime::timer wake_;
    std::deque<failover_order> aside_;
    runtime::timer aside_wake_;
    runtime::timer answered_;
    std::optional<outcome> answer_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
