#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/result.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/causal/causal_board.hpp"
#include "ha/causal/causal_sampler.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/cluster_view.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// Asks servers for their WAL positions while causal reads need them: one task for each server, so
/// that one which hangs delays no other. causal_sampler decides, the board tells the sessions.
///
/// A connection to a server is opened when it is first asked, closed when it fails, when an answer
/// takes longer than `answer_limit`, and `idle_time` after the last answer. A standby that reads
/// rely on is queried again instead.
///
/// Belongs to the control thread.
class causal_watch {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;

    static constexpr clock::duration answer_limit = std::chrono::seconds(1);
    static constexpr clock::duration login_limit = std::chrono::seconds(5);
    static constexpr clock::duration idle_time = std::chrono::seconds(30);

    /// `on_sample` is called on the control thread when the board has changed and sessions wait.
    causal_watch(boost::asio::io_context& control, const settings_ptr& settings,
                 causal_board& board, std::function<void()> on_sample);
    ~causal_watch();
    causal_watch(const causal_watch&) = delete;
    causal_watch& operator=(const causal_watch&) = delete;

    /// The cluster has changed. Before sessions are told: an answer of a former primary must not
    /// meet the ticket of a session that has written to the new one.
    void on_view(const cluster_view& view);
    /// Counts the writes through another pgtorii like those from before the start. Call it when
    /// this process takes over that one's clients.
    void cover_other_instance(const cluster_view& view);
    /// Another configuration, after a reload.
    void reconfigure(const settings_ptr& settings);
    /// For new connections; null: plain text.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }
    /// The board wants the sampler to be woken (post this to the control thread).
    void on_wake();

    /// Closes the connection to a server if it is in this database.
    void leave(int node, std::string_view database);

    /// Ends all sampling. Then join(), before the watch is destroyed.
    void stop();
    runtime::awaitable<void> join() { return tasks_.join(); }

private:
    struct channel;
    struct server;
    using server_ptr = std::shared_ptr<server>;

    runtime::awaitable<void> sample(server_ptr at);
    runtime::awaitable<void> until_due(server_ptr at);
    runtime::awaitable<result<wal_position>> ask(server_ptr at, bool of_primary);
    void watch_channel(const server_ptr& at);
    void take_unasked(server& at);
    void add_servers();
    void configure(const settings_ptr& settings);
    void cover_earlier_writes();
    void back_off(server& at, const position_question& asked, const std::string& refusal);
    void disconnect(server& at);
    check_login login_at(const node_view& node) const;
    void take_in(server& at);
    void tell(server& at, error_code failure);

    runtime::executor home_;
    causal_board& board_;
    causal_sampler sampler_;
    std::function<void()> on_sample_;
    runtime::tls_context_ptr tls_;
    bool has_seen_primary_ = false;
    config::causality mode_ = config::causality::off;
    config::causality covered_mode_ = config::causality::off;  // see cover_earlier_writes()
    settings_ptr settings_;
    std::vector<node_config> configs_;
    std::vector<node_view> nodes_;  // as last told
    std::vector<server_ptr> servers_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
