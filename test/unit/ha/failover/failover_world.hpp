#pragma once

#include "ha/failover/failover_machine.hpp"
#include "ha/monitor/check_schedule.hpp"
#include "ha/monitor/cluster_state.hpp"
#include "ha/record/record_text.hpp"
#include "test/unit/ha/failover/simulated_servers.hpp"

#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <optional>
#include <random>
#include <sstream>
#include <stdexcept>

namespace pgtorii::ha::test {

using namespace std::chrono_literals;

/// The real cluster_state and failover_machine in front of model servers, with a client that
/// writes. Throws when an invariant breaks. PGTORII_TRACE prints what happens.
class failover_world {
public:
    explicit failover_world(int count = 3, unsigned seed = 1)
        : db{.servers = std::vector<model_server>(static_cast<std::size_t>(count))},
          generator(seed)
    {
        db[0].in_recovery = false;
        config.failover = {.is_managed = true, .auto_promote = true, .startup_grace = 5s};
        for (int id = 0; id < count; ++id) {
            auto& node = config.nodes.emplace_back();
            node.id = id;
            node.hostname = node.application_name = model_cluster::name_of(id);
            node.port = 5432;
            node.look_period = 2s;
        }
    }

    model_cluster db;
    cluster_config config;
    std::mt19937 generator;
    double script_failure_rate = 0;
    double script_hang_rate = 0;
    double start_failure_rate = 0;  ///< How often restart_command only stops the server.
    /// How long the actions of a kind take, if not 200 ms. They take effect at their end.
    std::map<failover_order::kind, clock::duration> action_times;
    std::function<void(const failover_order&)> before_action;
    bool uses_slots = false;
    bool was_promoted_by_hand = false;
    std::string orders;  ///< The actions that changed a server, as in "promote1 follow2 ".
    std::optional<outcome> answer;  ///< The reply to the last administrator request.
    int unanswered_count = 0;
    int commit_count = 0;

    double draw() { return std::uniform_real_distribution<double>{0, 1}(generator); }
    const cluster_view& view() const { return *state_->view(); }
    const cluster_record& record() const { return state_->decided(); }

    /// Starts or restarts pgtorii. Only a promotion that the previous process sent may still take
    /// effect.
    void start(bool discards_status = false)
    {
        trace("pgtorii starts");
        ++incarnation_;
        unanswered_count = 0;
        pending_.reset();
        const auto statuses = discards_status ? status_file{} : read_status_file(status_);
        state_.emplace(config, present(), statuses.nodes,
                       read_cluster_record(text_of(stored_)).value());
        machine_.emplace(state_->decided(), now_);
        probes_.assign(db.servers.size(), {});
        checks_ = probes_;
    }

    /// Replaces the state file pgtorii_ha for the next start().
    void store(cluster_record record) { stored_ = std::move(record); }

    void ask(admin_request::kind what, int node)
    {
        trace(fmt::format("request {} for node {}", static_cast<int>(what), node));
        answer.reset();
        ++unanswered_count;
        machine_->on_request({.what = what, .node = node, .drain_timeout = 1s});
        wake_at_ = now_;
    }

    void run_for(clock::duration length)
    {
        for (const auto until = now_ + length; now_ < until;) tick();
    }

    /// Returns the hint that a blocked failover gives the administrator, or an empty string.
    std::string hint() const
    {
        const auto found =
            std::ranges::find(record().events, failover_record::blocked, &failover_record::outcome);
        return found == record().events.end() ? "" : found->hint;
    }

    void trace(const std::string& what) const
    {
        if (traces_)
            std::cout << (now_.time_since_epoch() - 1000s) / 1ms << " ms: " << what << "\n";
    }

    void require_invariant(bool condition, std::string what)
    {
        if (condition) return;
        for (int id = 0; id < db.size(); ++id) {
            what += fmt::format("; {} {} at {}/{}", id,
                                db[id].in_recovery ? fmt::format("follows {}", db[id].sender)
                                                   : "writes",
                                db[id].timeline(), db[id].wal.size());
        }
        trace(text_of(record()));
        throw std::runtime_error{what + "; " + hint()};
    }

private:
    struct commit {
        int node;
        std::size_t wal_index;
        int number;
    };
    struct probe_timer {
        check_schedule schedule;
        bool is_running = false;
    };

    moment present() const
    {
        return {now_, std::chrono::system_clock::time_point{now_.time_since_epoch()}};
    }

    void tick()
    {
        now_ += 50ms;
        while (!events_.empty() && events_.begin()->first <= now_)
            events_.extract(events_.begin()).mapped()();
        for (int id = 0; id < db.size(); ++id) {
            if (draw() < 0.8) db.advance(id);
            if (db[id].works() && !db[id].in_recovery && draw() < 0.02) db.append(id, false);
            probe_if_due(id, false);
            if (!state_->skips_check(id)) probe_if_due(id, true);
        }
        write();
        now_ += 1us;
        if (now_ >= wake_at_) decide();
    }

    void probe_if_due(int id, bool is_check)
    {
        auto& at = (is_check ? checks_ : probes_)[static_cast<std::size_t>(id)];
        const auto pause =
            is_check ? state_->pause_until_next_check(id) : state_->pause_until_next_look(id);
        if (at.is_running || (is_check && !pause) || at.schedule.due(pause) > now_) return;
        at.is_running = true;
        at.schedule.begin(now_);
        auto seen = db.probe(id);
        seen.begun = now_;
        seen.may_be_early = true;
        const auto length = db[id].runs && db[id].is_frozen ? 2s : draw() < 0.1 ? 200ms : 1ms;
        events_.emplace(now_ + length, [this, id, is_check, seen, incarnation = incarnation_] {
            if (incarnation != incarnation_) return;
            auto& ended = (is_check ? checks_ : probes_)[static_cast<std::size_t>(id)];
            ended.is_running = false;
            ended.schedule.end(now_);
            if (is_check)
                state_->on_check(seen, seen.begun, present());
            else
                state_->on(seen, present());
            wake_at_ = now_;
        });
    }

    /// Commits one transaction at a time. Commits are ordered, so checking the last acknowledged
    /// one covers all.
    void write()
    {
        if (pending_ && (!view().is_valid(pending_->node) || !db[pending_->node].runs ||
                         db[pending_->node].in_recovery))
            pending_.reset();
        if (pending_ && db[pending_->node].works() &&
            db.is_confirmed(pending_->node, pending_->wal_index)) {
            acknowledged_ = std::exchange(pending_, std::nullopt);
            ++commit_count;
        }
        const int id = view().primary;
        if (id < 0) return;
        require_invariant(view().is_valid(id), "the primary is no valid node");
        if (!db[id].runs) probes_[static_cast<std::size_t>(id)].schedule.on_report();
        if (!db[id].works() || db[id].in_recovery || db[id].fenced != 0) return;
        if (acknowledged_ && !db[id].has(acknowledged_->wal_index, acknowledged_->number)) {
            require_invariant(is_loss_reported_, "an acknowledged commit is lost");
            acknowledged_.reset();
        }
        is_loss_reported_ = false;
        if (pending_) return;
        db.append(id, true);
        pending_ = {id, db[id].wal.size() - 1, db[id].wal.back().number};
    }

    void decide()
    {
        const auto made = machine_->step(state_->evidence(), config, present());
        wake_at_ = made.wake_at;
        if (machine_->record() != record()) {
            stored_ = machine_->record();
            state_->on_record(stored_, present());
            wake_at_ = now_;
        }
        if (const auto text = status_file_text(view()); !text.empty()) status_ = text;
        for (const auto& event : state_->take_events()) trace(text_of(event).message);
        for (const auto& line : made.log) {
            trace(line.message + " " + line.detail + " " + line.hint);
            if (line.message.find(" replaces ") == std::string::npos) continue;
            const bool is_lossy = line.detail.find("may be lost") != std::string::npos;
            is_loss_reported_ = is_loss_reported_ || is_lossy;
            require_invariant(!is_lossy || db.synchronous_count == 0 || !acknowledged_ ||
                                  unanswered_count > 0 || was_promoted_by_hand,
                              "synchronous commits are given up without an administrator");
            was_promoted_by_hand = was_promoted_by_hand || (is_lossy && unanswered_count > 0);
        }
        for (const auto& [node, from] : made.probes)
            probes_[static_cast<std::size_t>(node)].schedule.want(from);
        for (const auto& each : made.answers) {
            answer.emplace(each.second);
            --unanswered_count;
        }
        for (const auto& order : made.orders) schedule_action(order);
    }

    void schedule_action(const failover_order& order)
    {
        const bool hangs = order.what == failover_order::kind::command && draw() < script_hang_rate;
        if (order.is_restart) restart_order_ = order.id;
        const auto time = action_times.contains(order.what) ? action_times.at(order.what) : 200ms;
        events_.emplace(now_ + (hangs ? 20s : time), [this, order, epoch = record().epoch,
                                                      incarnation = incarnation_] {
            if (incarnation != incarnation_ && order.what != failover_order::kind::promote) return;
            if (before_action) before_action(order);
            auto how = carry_out(order, epoch);
            if (incarnation != incarnation_) return;
            machine_->on_result(order.id, std::move(how));
            wake_at_ = now_;
        });
    }

    order_result carry_out(const failover_order& order, std::uint64_t epoch)
    {
        using enum failover_order::kind;
        if (order.what == stop_restart) restart_order_ = 0;
        if (order.is_restart && order.id != restart_order_) return {.cause = "killed"};
        if (order.what == command) return run_script(order.text, epoch);
        if (order.what == close) return {.is_done = true};
        if (order.what == leave) return {.is_done = !pending_, .cause = "a session"};
        auto& server = db[order.node];
        if (!server.works() || server.is_full)
            return {.cause = "no answer", .had_no_effect = !server.is_frozen};
        if (order.what == promote) begin_promotion(order.node, epoch);
        if (order.what == fence || order.what == unfence) {
            server.fenced = order.what == fence ? static_cast<std::uint32_t>(order.other) : 0;
            record_action(order.what == fence ? "fence" : "unfence", order.node);
        }
        if (order.what == set_standby_names) {
            server.standby_names = order.text;
            return {.is_done = true,
                    .lsn = model_cluster::lsn_of(server.wal.size()),
                    .is_verified = true};
        }
        if (order.what == seal) server.seal = order.text;
        if (order.what == follow || order.what == unseal ||
            (order.what == restore && !order.text.empty())) {
            if (order.seal != server.seal) return {.cause = "another seal", .had_no_effect = true};
            if (order.what != restore && !db[order.other].in_recovery &&
                !db[order.other].extends(server)) {
                if (server.seal.empty()) server.seal = "diverged";
                return {.cause = "it has diverged", .is_diverged = true};
            }
            server.seal.clear();
        }
        if (order.what == restore && !order.text.empty()) {
            server.sender = order.text.back() - '0';
            record_action("restore", order.node);
        }
        if (order.what == demote || order.what == undo_demotion) {
            if (server.in_recovery) return {.cause = "it is in recovery"};
            server.has_standby_signal = order.what == demote;
            if (order.what == demote) server.sender = order.other;
            record_action(order.what == demote ? "demote" : "undemote", order.node);
        }
        if (order.what == drop_slot) {
            record_action("drop_" + order.text + "_on", order.node);
            return {.is_done = true, .is_slot_gone = true};
        }
        if (order.what == follow) {
            db.advance(order.other);
            server.sender = order.other;
            record_action("follow", order.node);
            return {.is_done = db.streams(order.node),
                    .cause = "it does not stream",
                    .created_slot = uses_slots ? model_cluster::name_of(order.node) : ""};
        }
        return {.is_done = true, .lsn = model_cluster::lsn_of(server.wal.size())};
    }

    /// Simulates a script. "failover %d %m %P" and "follow %d %m" do what Pgpool-II's samples do.
    order_result run_script(const std::string& text, std::uint64_t epoch)
    {
        trace("script: " + text);
        if (draw() < script_failure_rate) return {.is_done = draw() < 0.5, .cause = "exit code 1"};
        std::string name;
        int node = -1;
        int next = -1;
        int old = -1;
        std::istringstream{text} >> name >> node >> next >> old;
        if (name == "restart") return restart(node);
        if (next < 0 || !db[next].works()) return {.is_done = true};
        if (name == "failover" && node == old) begin_promotion(next, epoch);
        if (name == "follow" && db[node].works() && next == record().primary &&
            !record().plan.is_active()) {
            db.rebuild(node, next);
            ask(admin_request::kind::attach, node);
        }
        return {.is_done = true};
    }

    order_result restart(int node)
    {
        if (!db[node].works()) return {.cause = "exit code 255"};
        record_action("restart", node);
        if (!db[node].in_recovery) db.append(node, false);  // the shutdown checkpoint
        db[node].runs = false;
        if (draw() < start_failure_rate) return {.cause = "exit code 1"};
        events_.emplace(now_ + 500ms, [this, node] { db.start(node); });
        return {.is_done = true};
    }

    void begin_promotion(int node, std::uint64_t epoch)
    {
        record_action("promote", node);
        require_invariant(promoted_.try_emplace(epoch, node).first->second == node,
                          "two are promoted in one epoch");
        db[node].is_promoting = db[node].in_recovery;
    }

    void record_action(const std::string& what, int node)
    {
        orders += what + std::to_string(node) + " ";
        trace(what + std::to_string(node));
    }

    const bool traces_ = std::getenv("PGTORII_TRACE") != nullptr;
    clock::time_point now_{1000s};
    clock::time_point wake_at_{};
    std::multimap<clock::time_point, std::function<void()>> events_;
    std::uint64_t incarnation_ = 0;
    std::uint64_t restart_order_ = 0;
    std::optional<cluster_state> state_;
    std::optional<failover_machine> machine_;
    std::vector<probe_timer> probes_;
    std::vector<probe_timer> checks_;
    cluster_record stored_;
    std::string status_;
    std::optional<commit> pending_;
    std::optional<commit> acknowledged_;
    bool is_loss_reported_ = false;
    std::map<std::uint64_t, int> promoted_;
};

}  // namespace pgtorii::ha::test
