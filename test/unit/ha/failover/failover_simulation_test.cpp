// Whole clusters under thousands of schedules of faults: the real cluster_state and
// failover_machine, and servers that are a few numbers each. One seed is one schedule; a failure
// names it.

#include "ha/failover/failover_machine.hpp"
#include "ha/monitor/cluster_state.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <random>
#include <stdexcept>
#include <string>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

constexpr int server_count = 3;

/// A PostgreSQL server.
struct postgres_server {
    bool runs = true;
    bool is_frozen = false;
    bool in_recovery = true;
    int follows = 0;  // the server that it streams from, if that goes on
    std::uint32_t timeline = 1;
    std::uint64_t lsn = 1000;
    /// Where each of its timelines began: one that follows must have come the same way.
    std::map<std::uint32_t, std::uint64_t> history{};
    // Since when it has answered, and got no more WAL.
    clock::time_point calm_since{};
    std::optional<std::uint64_t> calm_lsn{};
};

struct fault_rates {
    double dies, freezes, returns, script_fails, script_hangs, request, restart;
};

class failover_world {
public:
    explicit failover_world(unsigned seed) : chance_(seed)
    {
        const auto rate = [this](double most) { return is_true(0.5) ? draw() * most : 0; };
        rates_ = {.dies = rate(0.02),
                  .freezes = rate(0.01),
                  .returns = 0.005 + rate(0.05),
                  .script_fails = rate(0.5),
                  .script_hangs = rate(0.2),
                  .request = rate(0.01),
                  .restart = rate(0.01)};
        servers_[0].in_recovery = false;
        config_.failover = {.is_managed = true,
                            .auto_promote = true,
                            .is_by_id = is_true(0.2),
                            .fence_command = is_true(0.3) ? "fence" : ""};
        uses_scripts_ = is_true(0.3);
        if (uses_scripts_) {
            config_.failover.failover_command = "promote %m %P";
            config_.failover.follow_primary_command = "follow %d %m";
            config_.keeps_lost_away = true;
        }
        for (int id = 0; id < server_count; ++id) {
            node_config node;
            node.id = id;
            node.hostname = "db" + std::to_string(id);
            node.port = 5432;
            node.look_period = 1s;
            config_.nodes.push_back(node);
        }
        start_gate();
    }

    void run()
    {
        for (int tick = 0; tick < 600; ++tick) {
            break_something();
            step();
        }
        // All is well again; in the end there is a primary, and nobody waits.
        for (auto& each : servers_) {
            each.runs = true;
            each.is_frozen = false;
        }
        rates_ = {};
        for (int id = 0; id < server_count; ++id) (void)state_->attach(id, present());
        const auto is_well = [this] {
            return state_->view()->primary >= 0 && !machine_->is_at_work() && !is_asking_;
        };
        for (int tick = 0; tick < 1200 && !is_well(); ++tick) step();
        for (int tick = 0; tick < 50; ++tick) step();
        demand(state_->view()->primary >= 0, "in the end there is no primary");
        demand(!machine_->is_at_work(), "in the end a plan is at work");
        demand(!is_asking_, "in the end an administrator waits for an answer");
    }

private:
    struct event {
        clock::time_point when;
        std::uint64_t number;
        std::function<void()> what;
        bool operator<(const event& other) const
        {
            return std::tie(when, number) > std::tie(other.when, other.number);
        }
    };

    double draw() { return std::uniform_real_distribution<double>{0, 1}(chance_); }
    bool is_true(double probability) { return draw() < probability; }
    bool answers(int id) const
    {
        return servers_.at(at(id)).runs && !servers_.at(at(id)).is_frozen;
    }
    static std::size_t at(int id) { return static_cast<std::size_t>(id); }
    moment present() const
    {
        return {now_, std::chrono::system_clock::time_point{
                          std::chrono::duration_cast<std::chrono::system_clock::duration>(
                              now_.time_since_epoch())}};
    }
    void after(clock::duration pause, std::function<void()> what)
    {
        events_.push({now_ + pause, ++event_count_, std::move(what)});
    }

    void start_gate()
    {
        // What runs for the gate of before ends with it, but for a promotion that a server has.
        ++life_;
        is_asking_ = false;
        state_ = std::make_unique<cluster_state>(config_, present());
        state_->remember_primary(memory_.primary);
        machine_ = std::make_unique<failover_machine>(memory_);
        machine_->configure(config_.failover);
        for (int id = 0; id < server_count; ++id) look(id);
    }

    void break_something()
    {
        for (auto& each : servers_) {
            if (each.runs && is_true(rates_.dies)) each.runs = false;
            if (!each.is_frozen && is_true(rates_.freezes)) each.is_frozen = true;
            if (is_true(rates_.returns)) each.is_frozen = false;
            if (is_true(rates_.returns)) each.runs = true;
        }
        if (is_true(rates_.restart)) start_gate();
        if (!is_asking_ && is_true(rates_.request)) {
            const auto refused =
                machine_->request(static_cast<int>(draw() * server_count), state_->overview(), 1s);
            is_asking_ = !refused;
        }
        if (is_true(rates_.request)) {
            const int node = static_cast<int>(draw() * server_count);
            (void)(is_true(0.5) ? state_->detach(node, present())
                                : state_->attach(node, present()));
        }
    }

    /// 100 ms of the cluster's life.
    void step()
    {
        const auto until = now_ + 100ms;
        while (!events_.empty() && events_.top().when <= until) {
            const auto next = events_.top();
            events_.pop();
            now_ = next.when;
            next.what();
        }
        now_ = until;
        for (auto& each : servers_) {
            if (!each.runs || each.is_frozen) continue;
            if (!each.in_recovery) each.lsn += 10;
            const auto& sender = servers_.at(at(each.follows));
            const bool can_stream = each.in_recovery && sender.runs && !sender.is_frozen &&
                                    is_of_one_way(each, sender) && is_true(0.9);
            if (!can_stream) continue;
            each.lsn = std::max(each.lsn, sender.lsn);
            each.timeline = sender.timeline;
            each.history = sender.history;
        }
        for (auto& each : servers_) {
            const auto lsn = each.runs && !each.is_frozen ? std::optional{each.lsn} : std::nullopt;
            if (std::exchange(each.calm_lsn, lsn) != lsn) each.calm_since = now_;
        }
        if (now_ >= wake_at_) think();
    }

    /// Its WAL is the beginning of the other one's.
    static bool is_of_one_way(const postgres_server& one, const postgres_server& sender)
    {
        if (one.timeline > sender.timeline || one.lsn > sender.lsn) return false;
        const auto fork = sender.history.upper_bound(one.timeline);
        return fork == sender.history.end() || one.lsn <= fork->second;
    }

    void look(int id)
    {
        if (looks_under_way_[at(id)]) return;
        looks_under_way_[at(id)] = true;
        const auto begun = now_;
        const auto length = answers(id)             ? 5ms + 40ms * draw()
                            : servers_[at(id)].runs ? 2000ms
                                                    : 5ms;
        const auto whole = std::chrono::duration_cast<clock::duration>(length);
        after(whole, [this, id, begun, life = life_] {
            looks_under_way_[at(id)] = false;
            if (life != life_) return look(id);
            observation seen;
            seen.node = id;
            seen.begun = begun;
            const auto& there = servers_[at(id)];
            if (answers(id)) {
                seen.verdict = verdict::answered;
                seen.facts.in_recovery = there.in_recovery;
                seen.facts.system_identifier = 1;
                seen.facts.timeline = there.timeline;
                seen.facts.lsn = seen.facts.received_lsn = there.lsn;
                const auto& sender = servers_[at(there.follows)];
                seen.facts.is_receiving =
                    there.in_recovery && answers(there.follows) && is_of_one_way(there, sender);
            } else {
                seen.failure = errc_late;
            }
            state_->on(std::move(seen), present());
            check();
            think();
            after(std::chrono::duration_cast<clock::duration>(200ms + 800ms * draw()),
                  [this, id, life] {
                      if (life == life_) look(id);
                  });
        });
    }

    void think()
    {
        machine_->step(state_->overview(), now_, present().wall);
        wake_at_ = std::max(machine_->wake_at(), now_ + 1ms);
        memory_ = machine_->memory();
        for (const auto& event : state_->take_events()) tell(text_of(event).message);
        for (const auto& line : machine_->take_log()) {
            if (line.message.starts_with("=== Starting degeneration")) tells_of_newer_ = false;
            if (line.detail.find("has newer data") != std::string::npos) tells_of_newer_ = true;
            tell(line.message + " " + line.detail);
        }
        (void)machine_->take_records();
        for (auto& each : machine_->take_orders()) obey(each);
        const auto looks = machine_->wanted_looks();
        for (const int node : looks) look(node);
        if (machine_->take_answer()) is_asking_ = false;
    }

    void obey(const failover_order& what)
    {
        using kind = failover_order::kind;
        if (what.what == kind::replace) return state_->put_aside(what.node, present());
        if (what.what == kind::resume) return state_->restore(what.node, present());
        if (what.what == kind::leave) state_->leave(what.node, present());
        // While the old one is fenced, others may come back.
        const bool was_just_chosen = config_.failover.fence_command.empty() && !is_asking_;
        if (what.what == kind::promote && was_just_chosen)
            demand(tells_of_newer_ || is_newest(what.node), "one that lags is promoted");
        const bool is_script = what.what == kind::command;
        const bool fails = is_script ? is_true(rates_.script_fails) : false;
        const bool hangs = is_script && is_true(rates_.script_hangs);
        const auto length =
            std::chrono::duration_cast<clock::duration>(hangs ? 20'000ms : 20ms + 300ms * draw());
        after(length, [this, what, fails, epoch = memory_.epoch, life = life_] {
            // A service that ends ends what it has started; a promotion may have reached its
            // server.
            if (life != life_ && what.text.starts_with("follow ")) return;
            epoch_ = epoch;
            auto how = carry_out(what, fails);
            if (life != life_) return;
            machine_->on_result(what.id, std::move(how));
            think();
        });
    }

    order_result carry_out(const failover_order& what, bool fails)
    {
        using kind = failover_order::kind;
        if (what.what == kind::command) {
            tell("script: " + what.text);
            if (fails) return {.is_done = is_true(0.5), .cause = "exit code 1"};
            // As Pgpool-II's own does it: the loss of a standby is no reason.
            if (what.text.starts_with("promote ") && what.node == what_was_primary(what.text))
                return promote(std::stoi(what.text.substr(8)));
            if (what.text.starts_with("follow ")) {
                const int node = std::stoi(what.text.substr(7));
                rebuild(node, std::stoi(what.text.substr(9)));
                (void)state_->attach(node, present());
            }
            return {.is_done = true};
        }
        if (what.what == kind::leave) return {.is_done = is_true(0.9), .cause = "a session"};
        if (!answers(what.node)) return {.is_done = false, .cause = "no answer"};
        auto& there = servers_[at(what.node)];
        switch (what.what) {
        case kind::promote: return promote(what.node);
        case kind::position: return {.is_done = true, .cause = {}, .lsn = there.lsn};
        case kind::follow:
            there.follows = what.leader;
            return {.is_done = is_of_one_way(there, servers_[at(what.leader)]), .cause = "no way"};
        default: return {.is_done = true};
        }
    }

    static int what_was_primary(const std::string& command)
    {
        return std::stoi(command.substr(command.rfind(' ')));
    }

    order_result promote(int node)
    {
        tell("node " + std::to_string(node) + " is told to be the primary");
        if (node < 0 || !answers(node)) return {.is_done = false, .cause = "no answer"};
        auto& there = servers_[at(node)];
        if (!there.in_recovery) return {.is_done = true};
        const auto [named, is_first] = promoted_.try_emplace(epoch_, node);
        demand(is_first || named->second == node, "two are promoted in one epoch");

        there.in_recovery = false;
        there.history[++there.timeline] = there.lsn;
        return {.is_done = true};
    }

    /// Of those that clients might use, and whose last look has found them as they are.
    bool is_newest(int node) const
    {
        const auto newness = [](const postgres_server& each) {
            return std::tie(each.timeline, each.lsn);
        };
        for (const auto& seen : state_->overview().servers) {
            const auto& other = servers_[at(seen.config.id)];
            const bool is_known = answers(seen.config.id) && other.in_recovery && seen.answers &&
                                  seen.is_usable && seen.looked_at >= other.calm_since;
            if (is_known && newness(other) > newness(servers_[at(node)])) return false;
        }
        return true;
    }

    /// What the script of an administrator does: pg_rewind, and a start as a standby.
    void rebuild(int node, int leader)
    {
        if (leader < 0 || !servers_[at(leader)].runs) return;
        servers_[at(node)] = servers_[at(leader)];
        servers_[at(node)].in_recovery = true;
        servers_[at(node)].follows = leader;
    }

    void check()
    {
        const auto& view = *state_->view();
        const int primary = view.primary;
        if (primary < 0) return;
        demand(view.is_valid(primary), "the primary is no valid node");
    }

    void tell(const std::string& what) const
    {
        if (traces_) std::cout << (now_ - begin_) / 1ms << " ms: " << what << "\n";
    }

    void demand(bool is_true, const std::string& what) const
    {
        if (!is_true) throw std::runtime_error{what + ": " + describe()};
    }

    std::string describe() const
    {
        std::string text = "primary " + std::to_string(state_->view()->primary) + ", epoch " +
                           std::to_string(memory_.epoch) + ", " +
                           std::string{machine_->activity()} + " " +
                           std::to_string(memory_.candidate);
        for (int id = 0; id < server_count; ++id) {
            const auto& each = servers_[at(id)];
            text += "; " + std::to_string(id) + (each.runs ? " runs" : " is dead") +
                    (each.is_frozen ? " frozen" : "") +
                    (each.in_recovery ? " follows " + std::to_string(each.follows) : " writes") +
                    " at " + std::to_string(each.timeline) + "/" + std::to_string(each.lsn) +
                    (state_->view()->is_valid(id) ? "" : " (down)");
        }
        return text;
    }

    const error_code errc_late = make_error_code(boost::system::errc::timed_out);
    std::mt19937 chance_;
    fault_rates rates_{};
    cluster_config config_;
    bool uses_scripts_ = false;
    std::vector<postgres_server> servers_ = std::vector<postgres_server>(server_count);
    const bool traces_ = std::getenv("PGTORII_TRACE") != nullptr;
    static constexpr clock::time_point begin_{1000s};
    clock::time_point now_ = begin_;
    std::priority_queue<event> events_;
    std::uint64_t event_count_ = 0;
    std::uint64_t life_ = 0;
    std::unique_ptr<cluster_state> state_;
    std::unique_ptr<failover_machine> machine_;
    failover_memory memory_;
    clock::time_point wake_at_{};
    std::array<bool, server_count> looks_under_way_{};
    std::map<std::uint64_t, int> promoted_;
    std::uint64_t epoch_ = 0;  // of the order that is carried out
    bool is_asking_ = false;
    bool tells_of_newer_ = false;  // the log, since this failover has begun
};

}  // namespace

#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
constexpr unsigned default_count = 50;
#else
constexpr unsigned default_count = 500;
#endif

TEST_CASE(
    "However servers, scripts and administrators fail: one promotion in an epoch, and no hang")
{
    const char* const wanted = std::getenv("PGTORII_SIMULATIONS");
    const char* const first = std::getenv("PGTORII_SEED");
    const unsigned begin = first ? static_cast<unsigned>(std::atoi(first)) : 1;
    const unsigned count = wanted ? static_cast<unsigned>(std::atoi(wanted)) : default_count;
    std::string failures;
    int failure_count = 0;
    for (unsigned seed = begin; seed < begin + count; ++seed) {
        try {
            failover_world{seed}.run();
        } catch (const std::runtime_error& wrong) {
            if (++failure_count <= 5)
                failures += "seed " + std::to_string(seed) + ": " + wrong.what() + "\n";
        }
    }
    INFO(failures);
    CHECK(failure_count == 0);
}
