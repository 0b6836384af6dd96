#pragma once

#include "ha/failover/failover_machine.hpp"
#include "ha/monitor/cluster_state.hpp"
#include "ha/record/record_text.hpp"
#include "test/unit/ha/failover/search_orders.hpp"

#include <fmt/format.h>
#include <optional>

namespace pgtorii::ha::test::search {

using namespace std::chrono_literals;

/// A departure from the undisturbed course of events. Applying one of the first three again undoes
/// it.
struct fault {
    enum class kind : std::uint8_t {
        crash,        ///< Crashes the server `node`.
        isolate,      ///< Cuts the link between pgtorii and `node`.
        cut,          ///< Cuts the link between the two servers other than `node`.
        stale_probe,  ///< A probe of `node` is answered now, and the answer arrives seconds later.
        timers,       ///< Time passes without any probe or statement.
        slow_order,   ///< The running action on a server (`failover_order`) stalls.
        timeout,      ///< The running action fails, and its statement is delayed.
        restart,      ///< pgtorii crashes, and the statements that it has sent are delayed.
        new_leader,   ///< The old leader is suspended with its actions, unaware of the change.
        resume,       ///< All that was stalled, delayed or suspended continues.
    };
    kind what;
    int node = -1;  ///< By default the recorded primary.
};

struct violation : std::runtime_error {
    using runtime_error::runtime_error;
};

/// The real cluster_state and failover_machine in front of the model. It is deterministic and
/// copyable. After every step, a direct client commits on each writable server.
class world {
public:
    world(const cluster_config& config, defect planted)
        : planted_(planted),
          leader_(config, present(), {})
    {
    }

    const server_group& servers() const { return db_; }

    /// Takes one step: a decision, storing the cluster record, a statement, or the reload of a
    /// server process. Returns false if there is none, or if only retries are left.
    bool advance()
    {
        for (;;) {
            if (decided_ && planted_ == defect::order_before_store) {
                queue_actions(std::exchange(*decided_, {}), true);
                if (run_statement()) return true;
            }
            if (decided_) return store();
            if (std::exchange(has_new_input_, false) && decide()) return true;
            if (run_statement()) return true;
            if (has_new_input_) continue;
            if (idle_count_ >= slow_round && db_.reload_one_process()) return end_step("SIGHUP");
            if (idle_count_ == pauses.size() || now_ > disturbed_at_ + horizon) return false;
            probe_all();
        }
    }

    bool has_stalled_order() const
    {
        return std::ranges::any_of(tasks_,
                                   [](auto& each) { return each.is_held && each.is_awaited; });
    }

    bool allows(fault next) const
    {
        using enum fault::kind;
        // Storing the record touches no server, so the other faults are placed after it.
        if (decided_) return next.what == restart || next.what == new_leader;
        switch (next.what) {
        case stale_probe: return !stale_[next.node];
        case slow_order:
        case timeout: return std::ranges::any_of(tasks_, &task::is_running);
        case resume: return deposed_ || std::ranges::any_of(tasks_, &task::is_held);
        default: return true;
        }
    }

    void apply(fault next)
    {
        using enum fault::kind;
        constexpr std::array names{"CRASH/START",
                                   "ISOLATE/RECONNECT",
                                   "CUT/REPAIR OPPOSITE",
                                   "STALE PROBE",
                                   "TIMERS",
                                   "SLOW ORDER",
                                   "TIMEOUT",
                                   "RESTART",
                                   "NEW LEADER",
                                   "RESUME"};
        const int id = next.node < 0 && next.what <= stale_probe ? stored_.primary : next.node;
        if (next.what <= cut) must_fail_over_ = failure_count_++ == 0 && has_member();
        switch (next.what) {
        case crash: db_[id].runs ? db_.crash(id) : db_.start(id); break;
        case isolate: db_[id].is_reachable = !db_[id].is_reachable; break;
        case cut: db_.cut_links.flip(id); break;
        case stale_probe: stale_[id] = db_.probe(id, now_ += 1ms); break;
        case timers:
            now_ += pauses.back();
            has_new_input_ = true;
            break;
        case slow_order:
        case timeout: hold_order(next.what == timeout); break;
        case restart:
        case new_leader: replace_leader(next.what == restart); break;
        case resume: resume_all(); break;
        }
        disturbed_at_ = now_;
        end_step(names.at(static_cast<std::size_t>(next.what)), id);
    }

    /// Checks that writes have resumed if they can. Call it when advance() has returned false.
    void check_availability()
    {
        if (!stored_.has_history) return;
        const auto& primary = db_[stored_.primary];
        if (!primary.runs || !primary.is_reachable)
            return require(!must_fail_over_, "the primary is not replaced");
        const bool has_standby = std::ranges::any_of(node_ids, [&](int id) {
            const auto& each = db_[id];
            return each.runs && each.in_recovery && each.is_reachable &&
                   !db_.is_cut(id, stored_.primary) && primary.wal.starts_with(each.wal);
        });
        if (is_strict() && !has_standby) return;
        while (db_.reload_one_process()) db_.connect_standbys();
        commit_everywhere();
        require(leader_.state.view()->primary == stored_.primary &&
                    primary.acknowledged == primary.wal.size(),
                "writes do not resume");
    }

private:
    /// The pauses between rounds of probes while nothing else happens.
    static constexpr std::array<clock::duration, 4> pauses{200ms, 1s, 3s, 11s};
    static constexpr std::size_t slow_round = 2;
    static constexpr clock::duration horizon = 40s;

    struct process {
        process(const cluster_config& config, moment start, cluster_record stored)
            : state(config, start, {}, std::move(stored)),
              machine(state.decided(), start.now)
        {
        }
        decision step(moment when) { return machine.step(state.evidence(), state.config(), when); }

        cluster_state state;
        failover_machine machine;
    };
    struct task {
        order_session session;
        bool is_awaited = true;  ///< The leader awaits it. If not, it ignores network cuts.
        bool is_held = false;

        bool is_running() const { return is_awaited && !is_held; }
    };

    moment present() const
    {
        return {now_, std::chrono::system_clock::time_point{
                          std::chrono::floor<std::chrono::milliseconds>(now_.time_since_epoch())}};
    }
    bool is_strict() const
    {
        return leader_.state.config().failover.synchronous_mode == config::sync_mode::strict;
    }
    node_set members() const
    {
        node_set result;
        for (const int id : node_ids) result[id] = stored_.node(id).sync == sync_role::member;
        return result;
    }
    bool has_member() const { return stored_.sync.count > 0 && members().any(); }

    /// Compares two cluster records without their LSNs. Those are stored periodically, so nothing
    /// may depend on that write.
    static bool differs_beyond_positions(cluster_record before, const cluster_record& after)
    {
        before.lsn = after.lsn;
        before.replicated_lsn = after.replicated_lsn;
        before.sync.confirmed_lsn = after.sync.confirmed_lsn;
        return before != after;
    }

    void probe_all()
    {
        now_ += pauses.at(idle_count_);
        bool was_stale = false;
        for (const int id : node_ids) {
            if (idle_count_ > 0) db_.receive(id);
        }
        for (const int id : node_ids) {
            if (!stale_[id]) {
                leader_.state.on(db_.probe(id, now_), present());
            } else if (idle_count_ >= slow_round) {
                leader_.state.on(*std::exchange(stale_[id], std::nullopt), present());
                was_stale = true;
            }
        }
        idle_count_ = was_stale ? 0 : idle_count_ + 1;
        has_new_input_ = true;
    }

    bool decide()
    {
        now_ += 1ms;
        auto orders = leader_.step(present()).orders;
        const auto& record = leader_.machine.record();
        if (record != stored_) {
            if (differs_beyond_positions(stored_, record)) {
                decided_ = std::move(orders);
                return end_step("decide");
            }
            publish();
        }
        return queue_actions(std::move(orders), true) && end_step("order");
    }

    void publish()
    {
        stored_ = leader_.machine.record();
        if (stored_.has_history) recorded_primaries_.set(stored_.primary);
        leader_.state.on_record(stored_, present());
        leader_.state.take_events();
    }

    bool store()
    {
        publish();
        queue_actions(*std::exchange(decided_, std::nullopt), true);
        has_new_input_ = true;
        return end_step("store");
    }

    /// Returns whether there is a new statement to run.
    bool queue_actions(std::vector<failover_order> orders, bool is_awaited)
    {
        bool has_statement = false;
        for (auto& each : orders) {
            order_session session{std::move(each), ++session_count_, planted_};
            has_statement = has_statement || !session.has_ended();
            tasks_.insert(is_awaited ? tasks_.end() : tasks_.begin(),
                          {.session = std::move(session), .is_awaited = is_awaited});
        }
        return has_statement;
    }

    bool run_statement()
    {
        for (;;) {
            const auto next = std::ranges::find(tasks_, false, &task::is_held);
            if (next == tasks_.end()) return false;
            auto& session = next->session;
            if (!session.has_ended())
                return end_step(session.run_next(db_, !next->is_awaited), session.order().node);
            if (next->is_awaited) {
                leader_.machine.on_result(session.order().id, session.result());
                has_new_input_ = true;
            }
            tasks_.erase(next);
            if (has_new_input_) return false;
        }
    }

    void hold_order(bool times_out)
    {
        auto& running = *std::ranges::find_if(tasks_, &task::is_running);
        running.is_held = true;
        if (!times_out) return;
        running.is_awaited = false;
        running.session.disconnect();
        leader_.machine.on_result(running.session.order().id, {.cause = "timeout"});
        has_new_input_ = true;
    }

    void replace_leader(bool has_crashed)
    {
        for (auto& each : tasks_) {
            if (!std::exchange(each.is_awaited, false)) continue;
            each.is_held = true;
            if (has_crashed) each.session.disconnect();
        }
        // A leader that is about to store its record learns that it is deposed, so it never
        // resumes.
        if (!has_crashed && !decided_) deposed_ = std::make_shared<const process>(leader_);
        decided_.reset();
        now_ += 1ms;
        stored_ = read_cluster_record(text_of(stored_)).value();
        if (has_crashed) {
            stale_ = {};
            leader_ = process{leader_.state.config(), present(), stored_};
        } else {
            leader_.machine = failover_machine{stored_, now_};
        }
        has_new_input_ = true;
    }

    /// The deposed leader reaches all servers, and acts on a decision only if that needs no write
    /// of the cluster record.
    void resume_all()
    {
        for (auto& each : tasks_) each.is_held = false;
        if (!deposed_) return;
        auto old = *std::exchange(deposed_, nullptr);
        now_ += 1ms;
        for (const int id : node_ids) old.state.on(db_.probe(id, now_, true), present());
        auto orders = old.step(present()).orders;
        if (!differs_beyond_positions(old.state.decided(), old.machine.record()))
            queue_actions(std::move(orders), false);
    }

    bool end_step(const char* name, int node = -1)
    {
        steps_.emplace_back(name, node);
        require(steps_.size() < 5000, "the schedule does not end");
        idle_count_ = 0;
        check_safety();
        db_.connect_standbys();
        commit_everywhere();
        return true;
    }

    void commit_everywhere()
    {
        for (const int id : node_ids) {
            if (db_[id].is_writable()) db_.commit(id, members());
        }
        check_safety();
    }

    void check_safety() const
    {
        if (!stored_.has_history) return;
        const int next = stored_.plan.step == plan_step::promoting ? stored_.plan.candidate : -1;
        for (const int id : node_ids) {
            // With synchronous_mode = on, a candidate may commit alone before it is recorded.
            if (!recorded_primaries_[id] && !is_strict()) continue;
            const auto& writer = db_[id];
            require(db_[stored_.primary].has_commits_of(writer) &&
                        (next < 0 || db_[next].in_recovery || db_[next].has_commits_of(writer)),
                    "an acknowledged commit is lost");
            if (lsn_of(writer.acknowledged) <= stored_.sync.confirmed_lsn) continue;
            const auto copy_count = std::ranges::count_if(node_ids, [&](int each) {
                return stored_.node(each).sync == sync_role::member &&
                       db_[each].has_commits_of(writer);
            });
            require(copy_count >= stored_.sync.count, "the record promises too much");
        }
    }

    void require(bool condition, const char* message) const
    {
        if (condition) return;
        auto text = fmt::format("{}\nSteps:", message);
        for (const auto& [name, node] : steps_)
            text += node < 0 ? fmt::format(" {},", name) : fmt::format(" {} {},", name, node);
        for (const auto& each : db_.servers)
            text += fmt::format("\nWAL {}, acknowledged {}, upstream {}, seal '{}', standbys '{}'",
                                each.wal.size(), each.acknowledged, each.upstream, each.loaded.seal,
                                each.loaded.standbys.text);
        throw violation{text + "\n" + text_of(stored_)};
    }

    defect planted_;
    clock::time_point now_{1000s};
    clock::time_point disturbed_at_ = now_;
    server_group db_;
    process leader_;
    std::shared_ptr<const process> deposed_;
    cluster_record stored_;
    std::optional<std::vector<failover_order>> decided_;  ///< To run once the record is stored.
    std::vector<task> tasks_;
    std::array<std::optional<observation>, node_ids.size()> stale_;
    bool has_new_input_ = false;
    std::size_t idle_count_ = 0;
    int session_count_ = 0;
    int failure_count_ = 0;        ///< Failures of servers and network links.
    bool must_fail_over_ = false;  ///< The only failure occurred while a standby was synchronous.
    node_set recorded_primaries_;
    std::vector<std::pair<const char*, int>> steps_;
};

}  // namespace pgtorii::ha::test::search
