#pragma once

#include "core/base/clock.hpp"
#include "ha/failover/failover_candidate.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/failover_history.hpp"
#include "ha/view/failover_memory.hpp"
#include "ha/view/refusal.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// Something to be done at a server, or by a script. Its end is told to on_result().
struct failover_order {
    enum class kind : std::uint8_t {
        command,   ///< Run `text` in a shell.
        promote,   ///< Ask `node` by SQL to become the primary.
        follow,    ///< Make the standby `node` stream from `leader`.
        leave,     ///< Hold new transactions, and wait until none is open on `node`.
        position,  ///< Tell the end of the WAL of `node`.
        replace,   ///< `node` is the primary no more; it serves again as a standby that streams.
        resume,    ///< It may be the primary again; held transactions may go on.
    };
    kind what;
    std::uint64_t id = 0;
    int node = -1;
    int leader = -1;
    std::string text{};
    /// The plan doesn't wait for it: of these, one runs after the other.
    bool is_aside = false;
};

struct order_result {
    bool is_done = false;
    std::string cause{};    ///< When not.
    std::uint64_t lsn = 0;  ///< Of `position`.
};

/// Decides when a standby takes the place of the primary, and in which steps; and which scripts
/// hear of it. Knows no socket, timer or clock: whoever drives it tells it what is seen, and does
/// what it orders.
///
/// One plan at a time. A lost primary: the other servers are looked at, the one with the most WAL
/// is chosen, the old one is fenced, the new one promoted. A switchover: the other standbys are led
/// to the chosen one, new transactions are held, open ones end, it gets the rest of the WAL, and is
/// promoted. What the servers say decides whether that has worked.
///
/// Invariants: an epoch names one server that is to become the primary, and memory() has it before
/// the order to promote it is given. While it isn't known what has become of that server, no other
/// one is named.
class failover_machine {
public:
    explicit failover_machine(failover_memory remembered) : memory_(remembered) {}
    /// Goes on where another process has stopped in the middle of a promotion. A script of it may
    /// still promote the server that it had named: that one is named again if it is a standby. The
    /// old primary must have been put aside.
    static failover_machine successor(failover_memory agreed)
    {
        failover_machine made{agreed};
        made.heir_ = agreed.candidate;
        return made;
    }

    void configure(failover_config config) { config_ = std::move(config); }

    /// To be called after each change of what is seen, and at wake_at().
    void step(const cluster_evidence& seen, clock::time_point now,
              std::chrono::system_clock::time_point wall);
    void on_result(std::uint64_t order, order_result how);

    /// An administrator wants this server to be the primary. `until_left`: how long open
    /// transactions may take. A refusal at once, or take_answer() tells when it is over.
    outcome request(int node, const cluster_evidence& seen, std::chrono::milliseconds until_left);
    /// Engaged once, when a request has ended.
    std::optional<outcome> take_answer() { return std::exchange(answer_, std::nullopt); }

    /// To be on disk before the orders that are taken with it are carried out.
    const failover_memory& memory() const { return memory_; }
    std::vector<failover_order> take_orders() { return std::exchange(orders_, {}); }
    std::vector<log_text> take_log() { return std::exchange(log_, {}); }
    std::vector<failover_record> take_records() { return std::exchange(records_, {}); }
    /// Servers whose role should be looked at now.
    const std::vector<int>& wanted_looks() const { return looks_; }
    clock::time_point wake_at() const { return wake_at_; }
    /// How long `leave` may take.
    std::chrono::milliseconds until_left() const { return until_left_; }
    bool is_at_work() const { return step_ != step_kind::idle || heir_ >= 0; }
    /// What it is at, in a word.
    std::string_view activity() const;

private:
    enum class step_kind : std::uint8_t {
        idle,
        choosing,
        gathering,
        leaving,
        catching_up,
        fencing,
        promoting,
    };

    /// What is remembered of a server from step to step.
    struct note {
        bool was_usable = false;
        bool is_gone = false;      // the scripts have heard that it is lost
        bool must_follow = false;  // by follow_primary_command
        bool was_led = false;      // by a switchover, from the primary to the chosen one ...
        bool must_return = false;  // ... which has not become the primary
        int lead_count = 0;        // in vain, by SQL
        clock::time_point lead_at{};
    };

    const server_evidence* find(int node) const;
    const node_config* config_of(int node) const;
    std::string place_of(int node) const;
    bool is_fresh(const server_evidence& server) const { return server.looked_at >= begun_; }
    bool promotes() const { return config_.auto_promote || !config_.failover_command.empty(); }
    bool leads_by_sql() const
    {
        return config_.auto_promote && config_.follow_primary_command.empty();
    }
    bool follows(const server_evidence& server) const;
    int main_node(int before_loss_of = -1) const;

    void learn();
    void note_losses();
    void run_for(const std::string& command, int node, int successor, int old_primary,
                 bool is_aside);
    void lead_standbys();
    void run_follow_commands();

    bool advance();
    bool begin_if_needed();
    bool choose();
    bool settle_unsure();
    bool gather();
    bool leave();
    bool catch_up();
    bool fence();
    bool promote();
    bool is_called_off();
    void answer(outcome how);
    void finish();
    void call_off(const std::string& why);
    void end(const std::string& how);

    static const char* name_of(step_kind step);
    static refusal refuse_promotion(std::string detail);
    void begin(step_kind first);
    void enter(step_kind next);
    void order(failover_order what);
    void order_once(failover_order what);
    std::optional<order_result> take_result();
    void wake_in(clock::duration pause) { wake_at_ = std::min(wake_at_, now_ + pause); }
    void want_look(int node);
    void say(config::message_level level, std::string message, std::string detail = {},
             std::string hint = {});
    void say_once(std::string message, std::string detail = {}, std::string hint = {});

    failover_config config_;
    failover_memory memory_;
    const cluster_evidence* seen_ = nullptr;  // during a call
    clock::time_point now_{};
    std::chrono::system_clock::time_point wall_{};
    std::vector<note> notes_;

    step_kind step_ = step_kind::idle;
    clock::time_point begun_{};  // looks since then count
    clock::time_point step_begun_{};
    bool is_switchover_ = false;
    int old_primary_ = -1;
    int candidate_ = -1;
    bool is_named_ = false;      // the candidate, by an administrator
    int heir_ = -1;              // see successor()
    bool is_inherited_ = false;  // the candidate: is_named_, and can be done without
    std::vector<int> to_gather_;
    std::uint64_t final_lsn_ = 0;
    std::chrono::milliseconds until_left_{};
    std::string said_;  // by say_once
    failover_record record_;

    std::uint64_t last_id_ = 0;
    std::uint64_t awaited_ = 0;  // the plan's order; 0: none
    std::optional<order_result> result_;
    clock::time_point told_at_{};  // when it was seen; the epoch: it was not
    bool has_replaced_ = false;
    std::uint64_t aside_ = 0;  // of a follow_primary_command that runs
    int aside_node_ = -1;      // which it makes anew
    std::optional<outcome> answer_;

    std::vector<failover_order> orders_;
    std::vector<log_text> log_;
    std::vector<failover_record> records_;
    std::vector<int> looks_;
    clock::time_point wake_at_ = clock::time_point::max();
};

}  // namespace pgtorii::ha
