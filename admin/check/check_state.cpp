#include "admin/check/check_state.hpp"

#include "admin/problems/failover_problems.hpp"
#include "ha/consensus/agreed_record.hpp"
#include "ha/consensus/consensus_file.hpp"
#include "ha/failover/failover_candidate.hpp"
#include "ha/failover/failover_machine.hpp"
#include "ha/record/node_identity.hpp"
#include "ha/record/primary_condition.hpp"
#include "ha/record/replication.hpp"
#include "ha/view/status_file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::admin::check {
namespace {

using config::severity;

constexpr clock::time_point probed_at{std::chrono::hours{1}};

class state_checker {
public:
    state_checker(const configuration& conf, const stored_state& stored, bool is_running)
        : conf_(conf),
          stored_(stored),
          path_(ha::work_file(conf.values, ha::failover_file::name)),
          evidence_(stored.evidence),
          is_running_(is_running),
          record_(stored.decided)
    {
    }

    std::vector<config::diagnostic> run()
    {
        const auto& rules = conf_.cluster.failover;
        if (stored_.is_corrupt)
            report(severity::warning,
                   "state file is ignored: it is corrupt, or was written by a later version",
                   "After the start, check the primary with SHOW POOL_NODES.");
        if (const auto paused = problems::find_paused_failover(conf_, stored_.record))
            report(*paused);
        // With Patroni, the primary in the state file is not checked: Patroni's leader overrides
        // it.
        if (conf_.cluster.compares_histories() && !rules.asks_patroni) check_primary();
        for (const auto& each : evidence_.servers) {
            if (each.answers) check_node(each);
        }
        for (const auto& each : stored_.record.events) {
            if (is_running_ && each.outcome == ha::failover_record::blocked)
                report(severity::warning,
                       fmt::format("event \"{}\" is open ({}): {}", each.kind,
                                   without_period(each.cause), without_period(each.detail)),
                       each.hint);
        }
        return std::move(findings_);
    }

private:
    static std::string_view without_period(std::string_view sentence)
    {
        if (sentence.ends_with('.')) sentence.remove_suffix(1);
        return sentence;
    }

    void report(severity level, std::string_view message, std::string_view hint)
    {
        findings_.push_back(finding(level, path_, message, hint));
    }
    void report(const problems::problem& item)
    {
        findings_.push_back(as_finding(conf_, item, path_));
    }

    void report_unusable_primary(int node, std::string_view cause, std::string_view remedy = {})
    {
        report(
            severity::error,
            fmt::format("node {} will not be used as the primary: {}", node, without_period(cause)),
            fmt::format("{}To use it, and lose any commits that it lacks, run pcp_promote_node -n "
                        "{} while pgtorii is running.",
                        remedy, node));
    }

    void check_primary()
    {
        const auto writable =
            std::ranges::find_if(evidence_.servers, &ha::server_evidence::is_writable);
        if (writable == evidence_.servers.end()) return;
        if (!record_.has_history) {
            // Report only a sole writable server. If there are several, check_cluster() reports
            // them.
            const auto first = ha::choose_first_primary(record_, evidence_);
            if (first.node < 0 &&
                std::ranges::count_if(evidence_.servers, &ha::server_evidence::is_writable) == 1)
                report_unusable_primary(writable->id(), first.reason);
            return;
        }
        const auto* const primary = evidence_.find(record_.primary);
        if (!primary) return;
        const auto condition = ha::condition_of_primary(record_, evidence_);
        if (condition == ha::primary_condition::fit) {
            if (ha::is_foreign(stored_.record, primary->facts))
                report(severity::notice,
                       "the servers have a new system identifier: the recorded primary will be "
                       "discarded",
                       {});
            return;
        }
        if (condition == ha::primary_condition::unknown ||
            (record_.plan.step == ha::plan_step::promoting &&
             record_.plan.candidate == writable->id()))
            return;
        const auto promoted =
            ha::choose_promoted(record_, evidence_, conf_.cluster.failover, probed_at);
        if (promoted.node >= 0 && condition != ha::primary_condition::contested) return;
        if (ha::is_foreign(record_, writable->facts))
            report_unusable_primary(
                writable->id(),
                fmt::format("its system identifier is {}, but the state file has {}",
                            writable->facts.system_identifier, record_.system_identifier),
                "If the cluster was reinitialized or upgraded, start all of its servers, or "
                "start pgtorii with -D. ");
        else if (primary->is_writable())
            check_recorded_primary(*primary, condition);
        else if (promoted.next_best >= 0)
            report_unusable_primary(
                promoted.next_best, promoted.reason,
                fmt::format("The recorded primary is node {}. ", record_.primary));
    }

    void check_recorded_primary(const ha::server_evidence& primary, ha::primary_condition condition)
    {
        const int id = primary.id();
        const bool is_followed_by_all =
            std::ranges::all_of(evidence_.servers, [&](const auto& each) {
                return !each.config.is_configured || each.id() == id ||
                       (ha::streams_from(record_, evidence_, each, primary) &&
                        each.facts.lsn <= primary.facts.lsn);
            });
        const bool was_promoted_by_manager =
            conf_.cluster.failover.has_manager && primary.facts.timeline > record_.timeline;
        if (condition == ha::primary_condition::fenced)
            report_unusable_primary(id, "another pgtorii has made it read-only for a switchover");
        else if (condition == ha::primary_condition::contested)
            report_unusable_primary(
                id, fmt::format("it has no standbys, and node {} may have replaced it",
                                ha::newer_primary_at_start(record_, evidence_)->id()));
        else if (primary.facts.timeline != 0 && primary.facts.timeline < record_.timeline)
            report_unusable_primary(
                id, fmt::format("it is on timeline {}, but the state file has timeline {}",
                                primary.facts.timeline, record_.timeline));
        else if (record_.is_restored && !is_followed_by_all && !was_promoted_by_manager)
            report_unusable_primary(
                id, "it has less WAL than its standbys had, as after a restore from a backup");
    }

    void check_node(const ha::server_evidence& server)
    {
        const auto& node = record_.node(server.id());
        const auto warn = [&](std::string_view message, std::string_view hint) {
            findings_.push_back(finding(severity::warning, place_of(server.config), message, hint));
        };
        const auto attach =
            fmt::format("Run pcp_attach_node {}, or start pgtorii with -D.", server.id());
        const bool stays_down =
            conf_.cluster.compares_histories()
                ? !conf_.cluster.has_auto_failback &&
                      (node.state == ha::node_state::down ||
                       (node.state == ha::node_state::false_primary && server.is_standby() &&
                        conf_.cluster.failover.detaches_false_primary))
                : node.state == ha::node_state::former_primary;
        if (node.state == ha::node_state::detached)
            report(problems::detached_node(server.id()));
        else if (stays_down)
            warn("node gets no sessions: it is marked down in pgpool_status", attach);
        for (const auto& each :
             problems::find_replay_problems(server, evidence_.find(record_.primary), record_))
            report(each);
    }

    const configuration& conf_;
    const stored_state& stored_;
    std::string path_;
    const ha::cluster_evidence& evidence_;
    bool is_running_;
    const ha::cluster_record& record_;
    std::vector<config::diagnostic> findings_;
};

}  // namespace

stored_state read_stored_state(const configuration& conf, const cluster_facts& facts)
{
    const auto memory = ha::read_persistent_state(
        ha::read_work_file(ha::work_file(conf.values, ha::failover_file::name),
                           ha::agreed_state::total_bytes_max * 2));
    auto statuses =
        ha::read_status_file(ha::read_work_file(ha::work_file(conf.values, ha::status_file::name)));
    if (statuses.has_no_node_up) statuses.nodes.clear();
    stored_state stored{.record = ha::record_of(memory.state),
                        .is_corrupt = memory.memory == ha::file_condition::lost,
                        .evidence = evidence_of(conf, facts, probed_at)};
    ha::apply_statuses(stored.record, statuses.nodes, conf.cluster);
    ha::reset_discovered_nodes(stored.record, conf.cluster);
    stored.record.has_history = stored.record.has_history && stored.record.primary >= 0;
    if (conf.cluster.compares_histories()) ha::renumber_nodes(stored.record, conf.cluster);
    stored.evidence.had_primary = false;
    for (auto& each : stored.evidence.servers) {
        each.is_detached = stored.record.node(each.id()).state == ha::node_state::detached;
        each.is_lost = each.is_lost || each.is_detached;
    }
    auto config = conf.cluster;
    config.failover.asks_patroni = false;
    ha::failover_machine machine{stored.record, probed_at};
    static_cast<void>(machine.step(stored.evidence, config, {probed_at, {}}));
    stored.decided = machine.record();
    return stored;
}

ha::failover_forecast forecast_of(const configuration& conf, const stored_state& stored)
{
    // With synchronous_mode, a running pgtorii would first list the synchronous standbys.
    const auto& listed = stored.record.sync;
    if (conf.cluster.failover.owns_standby_names() && (!listed.is_owned || listed.count == 0))
        return {};
    return problems::forecast_of(conf, stored.evidence, stored.decided);
}

std::vector<config::diagnostic> check_state(const configuration& conf, const stored_state& stored,
                                            bool is_running)
{
    return state_checker{conf, stored, is_running}.run();
}

}  // namespace pgtorii::admin::check
