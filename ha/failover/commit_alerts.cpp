#include "ha/failover/commit_alerts.hpp"

#include "ha/record/synchronous.hpp"

#include <algorithm>
#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;

/// Delays the alert about waiting commits: standbys take a moment to connect to a new or restarted
/// primary.
constexpr clock::duration commit_wait_grace = 3s;

}  // namespace

void commit_alerts::update()
{
    watch_commits();
    watch_writes();
    if (condition() == primary_condition::fit && primary()->answers) warn_of_external_standbys();
}

void commit_alerts::watch_writes()
{
    if (condition() != primary_condition::fit || primary()->write_failure.empty())
        return clear_alert("writes fail");
    raise_alert("writes fail", fmt::format("node {} responds, but cannot write", record_.primary),
                primary()->write_failure,
                fmt::format("Check its storage. To start a failover, run pcp_detach_node -n {}.",
                            record_.primary));
}

std::string commit_wait_hint(int primary_id, bool is_list_managed, config::sync_mode mode)
{
    if (!is_list_managed)
        return fmt::format(
            "Make another server a standby of node {}, or change synchronous_standby_names there.",
            primary_id);
    return fmt::format("Make another server an attached standby of node {}{}.", primary_id,
                       mode == config::sync_mode::on ? "" : ", or set synchronous_mode = on");
}

void commit_alerts::watch_commits()
{
    const bool is_serving = !record_.plan.is_active() && condition() == primary_condition::fit;
    if (is_serving && !primary()->answers) return;
    if (!is_serving || !lacks_synchronous_standbys(primary()->facts)) {
        state_.commits_wait_since.reset();
        return clear_alert("commits wait");
    }
    if (!state_.commits_wait_since) state_.commits_wait_since = when_.now;
    poll(*primary(), *state_.commits_wait_since);
    if (primary()->probed_at < *state_.commits_wait_since + commit_wait_grace) return;
    raise_alert(
        "commits wait",
        fmt::format("commits on node {} wait for synchronous standbys", record_.primary),
        fmt::format("Too few of the standbys in synchronous_standby_names = '{}' stream from it.",
                    primary()->facts.synchronous_names.value_or("")),
        commit_wait_hint(record_.primary, record_.sync.is_owned, rules().synchronous_mode));
}

/// Servers are probed at different times, so a standby that has just been repointed can look like
/// one that is not a backend. The warning waits until all servers have been probed again.
void commit_alerts::warn_of_external_standbys()
{
    const auto& externals = record_.sync.externals;
    const auto is_current = [](const auto& each) { return each.disconnect_lsn == 0; };
    if (std::ranges::count_if(externals, is_current) < std::max(record_.sync.count, 1) ||
        !rules().promotes() || !rules().requires_proof()) {
        state_.externals_since.reset();
        state_.has_warned_of_externals = false;
        return;
    }
    if (!state_.externals_since) state_.externals_since = when_.now;
    const bool is_confirmed =
        std::ranges::all_of(observed_.servers, [&](const server_evidence& each) {
            return !each.answers || each.progress.answered_at > *state_.externals_since;
        });
    if (!is_confirmed || std::exchange(state_.has_warned_of_externals, true)) return;
    add_log(
        message_level::warning,
        fmt::format("synchronous standby \"{}\" is not a backend",
                    std::ranges::find_if(externals, is_current)->name),
        "It may be the only standby that has a commit, so no standby is promoted automatically.",
        "Set backend_application_nameN to the name of each node, or change "
        "synchronous_standby_names.");
}

}  // namespace pgtorii::ha
