#include "admin/check/rehearsal.hpp"

#include "admin/check/check_findings.hpp"
#include "admin/problems/promotion_risks.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

namespace pgtorii::admin::check {
namespace {

const ha::server_facts& state_of(const server_facts& server)
{
    return server.role_check.observed.facts;
}

bool has_login_succeeded(const attempt& tried)
{
    return tried.observed.verdict == ha::verdict::answered;
}

/// Predicts the result of a failover to one standby, the candidate for promotion.
class candidate_rehearsal {
public:
    candidate_rehearsal(const problems::site_facts& site, const cluster_facts& facts,
                        const server_facts& primary, const server_facts& candidate,
                        std::vector<config::diagnostic>& findings)
        : site_(site),
          conf_(site.conf),
          rules_(site.failover()),
          facts_(facts),
          primary_(primary),
          candidate_(candidate),
          findings_(findings)
    {
    }

    /// Returns the prediction, such as "ready" or "at risk: ...". `related` has the findings of
    /// other checks that affect a failover.
    std::string verdict(const std::vector<config::diagnostic>& related,
                        const ha::failover_forecast& forecast)
    {
        if (const auto why = why_not_candidate(); !why.empty()) return "not a candidate: " + why;
        if (const auto why = why_not_promotable(); !why.empty()) return "will fail: " + why;
        if (!forecast.obstacle.empty() && !forecast.lacks_only_seals)
            return "will fail: " + forecast.obstacle;
        check_promotion();
        // The rule promotion_at_risk has reported their causes.
        for (const auto& each : problems::risks_of(site_, evidence_of(candidate_)))
            add_risk(each.effect);
        for (const auto& each : facts_.servers) {
            if (&each != &candidate_) check_follower(each);
        }
        if (!candidate_.survey.is_known) unverified_.emplace_back("its replication slots");
        check_clients();
        add_related_findings(related);
        auto text = risks_.empty() ? std::string{unverified_.empty() ? "ready" : "no problem found"}
                                   : fmt::format("at risk: {}", fmt::join(risks_, "; "));
        if (!unverified_.empty())
            text += fmt::format("; not verified: {}", fmt::join(unverified_, ", "));
        return text;
    }

private:
    std::string why_not_candidate() const
    {
        for (const int node : {candidate_.node, primary_.node}) {
            if (conf_.node(node).disallow_failover)
                return fmt::format("node {} has DISALLOW_TO_FAILOVER", node);
        }
        return conf_.node(candidate_.node).failover_priority == 0 ? "its priority is 0" : "";
    }

    /// Returns why the candidate cannot be promoted at all, or an empty string.
    std::string why_not_promotable() const
    {
        const auto& own = state_of(candidate_);
        if (!has_login_succeeded(candidate_.role_check))
            return "sr_check_user cannot connect to it";
        if (own.system_identifier != state_of(primary_).system_identifier)
            return "it belongs to another cluster";
        if (rules_.failover_command.empty() && candidate_.rights &&
            !candidate_.rights->is_superuser)
            return "sr_check_user is not a superuser";
        return {};
    }

    const ha::server_evidence& evidence_of(const server_facts& server) const
    {
        return *site_.evidence.find(server.node);
    }

    void add_risk(const std::string& effect)
    {
        if (std::ranges::count(risks_, effect) == 0) risks_.push_back(effect);
    }

    /// Adds a risk to the prediction, and a warning with its cause and remedy.
    void warn(const problems::promotion_risk& risk)
    {
        add_risk(risk.effect);
        const auto& item = risk.finding;
        findings_.push_back(finding(item.level, place_of(conf_.node(item.node)),
                                    item.message + ": " + item.detail, item.hint));
    }

    bool can_be_reconfigured(const server_facts& server) const
    {
        return state_of(server).may_alter_system && server.survey.files.reload_error.empty() &&
               !server.survey.files.is_unwritable && !server.survey.has_fixed_conninfo;
    }

    void check_promotion()
    {
        const auto& own = state_of(candidate_);
        if (!rules_.fence_command.empty()) unverified_.emplace_back("fence_command");
        if (!rules_.failover_command.empty()) unverified_.emplace_back("failover_command");
        if (!rules_.moves_standbys())
            unverified_.emplace_back("replication from it (pgtorii does not repoint the standbys)");
        if (rules_.seals_standbys() && !can_be_reconfigured(candidate_))
            risks_.emplace_back("it cannot be sealed");
        if (candidate_.rights && candidate_.rights->sees_statistics && !own.is_receiving)
            risks_.emplace_back("it is not streaming");
    }

    void check_follower(const server_facts& server)
    {
        const auto mark_unverified = [&](std::string_view why) {
            unverified_.push_back(fmt::format("replication to node {} ({})", server.node, why));
        };
        if (!has_login_succeeded(server.role_check))
            return mark_unverified("sr_check_user cannot connect to it");
        if (state_of(server).system_identifier != state_of(candidate_).system_identifier)
            return mark_unverified("it belongs to another cluster");
        if (!rules_.moves_standbys()) return;
        if (&server != &primary_ && !can_be_reconfigured(server))
            return risks_.push_back(
                fmt::format("node {} cannot be sealed or repointed", server.node));
        const auto found = server.rehearsal.streams.find(candidate_.node);
        if (found == server.rehearsal.streams.end())
            return mark_unverified("sr_check_user may not run ALTER SYSTEM there");
        const auto& test = found->second;
        if (test.what == stream_test::outcome::untested) mark_unverified(test.cause);
        if (test.what == stream_test::outcome::failed)
            warn(problems::follower_risk(evidence_of(candidate_), evidence_of(server), test.cause,
                                         test.hint));
    }

    void check_clients()
    {
        for (const auto& each : candidate_.other_logins) {
            if (!has_login_succeeded(each))
                risks_.push_back(
                    fmt::format("user {} cannot log in there", config::in_quotes(each.by.as.user)));
        }
        if (!facts_.auth_query_error.empty()) risks_.emplace_back("auth_query fails");
        const auto& own = candidate_.rehearsal;
        if (own.rejected_client)
            warn(problems::candidate_risk(evidence_of(candidate_),
                                          fmt::format("clients cannot log in as {}",
                                                      config::in_quotes(own.rejected_client->user)),
                                          cause_of(own.rejected_client->observed),
                                          "Compare its pg_hba.conf with that of the primary."));
        else if (candidate_.survey.client_hba_hash.empty() ||
                 primary_.survey.client_hba_hash.empty())
            unverified_.emplace_back("client logins (sr_check_user cannot read pg_hba.conf)");
        else if (candidate_.survey.client_hba_hash != primary_.survey.client_hba_hash)
            unverified_.emplace_back("client logins (its pg_hba.conf differs from the primary's)");
    }

    void add_related_findings(const std::vector<config::diagnostic>& related)
    {
        std::set<std::string> places;
        for (const auto& each : related) {
            if (each.level != config::severity::notice) places.insert(each.file);
        }
        for (const auto& each : facts_.servers) {
            if (&each != &candidate_ && &each != &primary_)
                places.erase(place_of(conf_.node(each.node)));
        }
        if (!places.empty())
            risks_.push_back(fmt::format("see above for {}", fmt::join(places, " and ")));
    }

    const problems::site_facts& site_;
    const configuration& conf_;
    const ha::failover_config& rules_;
    const cluster_facts& facts_;
    const server_facts& primary_;
    const server_facts& candidate_;
    std::vector<config::diagnostic>& findings_;
    std::vector<std::string> risks_;
    std::vector<std::string> unverified_;
};

}  // namespace

rehearsal rehearse_failovers(const configuration& conf, const cluster_facts& facts,
                             const std::vector<config::diagnostic>& related,
                             const ha::failover_forecast& forecast)
{
    rehearsal result;
    if (!conf.cluster.failover.promotes()) return result;
    const auto is_primary = [](const server_facts& each) {
        return has_login_succeeded(each.role_check) && !state_of(each).in_recovery;
    };
    if (const auto count = std::ranges::count_if(facts.servers, is_primary); count != 1) {
        result.predictions.push_back(
            fmt::format("failover: not verified: found {} primaries", count));
        return result;
    }
    const auto& primary = *std::ranges::find_if(facts.servers, is_primary);
    const auto evidence = evidence_of(conf, facts);
    const auto surveys = surveys_of(facts);
    const ha::cluster_record no_history;
    const problems::site_facts site{conf, evidence, no_history, surveys};
    for (const auto& each : facts.servers) {
        if (&each == &primary) continue;
        const auto verdict =
            candidate_rehearsal{site, facts, primary, each, result.findings}.verdict(related,
                                                                                     forecast);
        result.predictions.push_back(config::printable(
            fmt::format("failover to {}: {}", place_of(conf.node(each.node)), verdict)));
    }
    return result;
}

}  // namespace pgtorii::admin::check
