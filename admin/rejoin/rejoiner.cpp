#include "admin/rejoin/rejoiner.hpp"

#include "admin/pcp_client/pcp_client_record.hpp"
#include "admin/rejoin/archive_backlog.hpp"
#include "admin/rejoin/auto_conf.hpp"
#include "admin/rejoin/inventory.hpp"
#include "admin/rejoin/link_isolation.hpp"
#include "admin/rejoin/rebuild.hpp"
#include "admin/rejoin/rejoin_actions.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/standby_choice.hpp"
#include "admin/rejoin/wal_directory.hpp"
#include "config/text/secret.hpp"
#include "config/text/text.hpp"
#include "core/base/clock.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ostream>
#include <thread>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::size_t uuid_length = 36;
constexpr std::chrono::milliseconds retry_interval{250};
constexpr std::array action_names{"nothing", "follow", "pg_rewind", "pg_basebackup", "finish"};

/// Compares the last common WAL page with the primary's, because two servers that are promoted
/// independently can have identical history files.
bool differs_before(timeline fork, const wal_directory& wal, const local_facts& local,
                    const primary_server& source, const primary_facts& primary)
{
    const auto& control = local.control;
    const bool may_end_after_fork = control.state == server_state::crashed && fork.end != no_end;
    const auto end = may_end_after_fork ? fork.end : std::min(fork.end, control.position);
    if (control.is_backup || end == 0 || end > primary.position) return false;
    const auto page = (end - 1) - (end - 1) % control.page_bytes;
    const auto id = segment_at(local.history, page, control.segment_bytes).timeline_id;
    if (!may_end_after_fork && !wal.has_page(id, page)) return false;
    const auto file = segment_at(primary.history, page, control.segment_bytes);
    auto bytes = wal.read(id, page, end - page);
    // After a rewind, the minimum recovery point can lie beyond the WAL that was copied.
    if (control.state == server_state::in_recovery) bytes.resize(bytes.find_last_not_of('\0') + 1);
    return source.wal_differs(segment_name(file, control.segment_bytes), page - file.start, bytes);
}

/// Throws `failure` if the server would not stay a standby.
void check_trigger_file(const action_context& context)
{
    const auto& settings = context.server.settings();
    const auto trigger = settings.find("promote_trigger_file");
    std::error_code unreadable;
    if (trigger != settings.end() &&
        fs::exists(context.server.directory() / trigger->second, unreadable))
        throw failure{fmt::format("promote_trigger_file \"{}\" exists", trigger->second),
                      "Remove the file: it would promote the server."};
}

local_facts inspect(const local_server& server, const primary_server& source,
                    const primary_facts& primary)
{
    local_facts local;
    local.interrupted_run = server.interrupted_run();
    const auto root =
        local.interrupted_run ? fs::path{local.interrupted_run->saved} : server.directory();
    if (local.interrupted_run && local.interrupted_run->condition == data_condition::unusable &&
        !fs::exists(root / "global")) {  // left by `rebuild`, so there was no earlier data
        local.control = {.system_identifier = primary.system_identifier,
                         .state = server_state::in_recovery,
                         .timeline_id = primary.history.back().id,
                         .segment_bytes = primary.segment_bytes};
        local.history = primary.history;
        return local;
    }
    const auto& control = local.control = server.read_control(root);
    const wal_directory wal{root, control};
    local.history = wal.history();
    local.segments = wal.segments();
    local.is_standby = server.is_standby();
    local.has_archive = !server.setting("restore_command").empty();
    local.boot_id = read_bytes("/proc/sys/kernel/random/boot_id", 0, uuid_length);
    const auto fork = find_fork(local.history, primary.history);
    if (!fork || local.interrupted_run) return local;
    const auto last = control.position - 1;
    // After a WAL switch, the position is the end of a segment whose last pages are empty.
    const bool is_at_switch = control.position % control.segment_bytes == 0;
    local.has_required_wal = wal.has_page(
        control.timeline_id, is_at_switch ? last - last % control.segment_bytes : last);
    local.has_wal_past_fork = local.history.back().id != fork->id || wal.continues_past(*fork);
    local.differs_before_fork = differs_before(*fork, wal, local, source, primary);
    return local;
}

}  // namespace

void report_error(const std::exception& error, std::ostream& terminal)
{
    std::string text = error.what();
    const auto* const known = dynamic_cast<const failure*>(&error);
    if (known && !known->hint.empty()) text += "\nHINT:  " + known->hint;
    terminal << "pgtorii rejoin: "
             << pcp_client::escape_for_terminal(config::without_passwords(text)) << '\n';
}

rejoiner::rejoiner(options opts, std::ostream& out, std::ostream& terminal)
    : opts_(std::move(opts)),
      out_(out),
      terminal_(terminal)
{
}

void rejoiner::run()
{
    if (!provide_data()) return;
    std::optional<local_server> server;
    try {
        server.emplace(opts_);
    } catch (const directory_locked& error) {
        // The other run may be about to repair a former primary.
        forbids_start_ = error.could_start_as_primary;
        throw;
    }
    if (const auto obstacle = unattended_obstacle(*server); !obstacle.empty())
        throw refusal{obstacle, "Start the server yourself, or remove that setting."};
    while (!attempt(*server)) server->reload(opts_);
}

/// Rebuilds a data directory that has no usable data. Returns false if a dry run has ended.
bool rejoiner::provide_data()
{
    const auto server = find_configured_server(opts_);
    // An interrupted run may have moved the configuration files away.
    const bool can_resume = opts_.copy_command.empty() && !server && opts_.rebuilds &&
                            parse_journal(read_bytes(opts_.directory / "PG_VERSION"));
    if (!server && opts_.rebuilds && !can_resume)
        throw failure{fmt::format("\"{}\" has no valid postgresql.conf", opts_.directory.c_str()),
                      "Create the cluster first, with pg_createcluster or initdb. Finish an "
                      "interrupted run without --copy-command."};
    if (!server) return true;
    std::error_code inaccessible;
    if (!opts_.rebuilds && fs::exists(server->unfinished_copy_mark(), inaccessible)) {
        forbids_start_ = true;
        throw refusal{"an earlier --copy-command has not finished",
                      "Run pgtorii rejoin --rebuild again."};
    }
    if (!opts_.rebuilds && !may_refill(opts_, *server)) return true;
    forbids_start_ = true;
    const bool continues = rebuild{opts_, *server, out_}.run();
    // What the command has restored is not deleted for a base backup.
    if (!opts_.copy_command.empty()) opts_.discards_data = false;
    return continues;
}

plan rejoiner::preview()
{
    const local_server server{opts_, local_server::access::read};
    if (auto obstacle = unattended_obstacle(server); !obstacle.empty())
        return {.what = action::refuse, .reason = std::move(obstacle)};
    auto found = find_primary(server);
    if (!found) return {.what = action::nothing};
    const standby_choice choice{opts_, server, found->source, found->report};
    const auto local = examine(server, *found, choice.settings());
    return decide(local, found->facts, opts_.permitted);
}

/// Such a standby could promote itself, or lose the data that a person is recovering.
std::string rejoiner::unattended_obstacle(const local_server& server) const
{
    const auto setting = is_unattended() ? server.find_recovery_order() : "";
    return setting.empty() ? "" : setting + " directs the recovery of this standby";
}

/// Asks pgtorii for the primary, retrying for up to --timeout. Returns nullopt if this server
/// is the primary. Throws no_primary.
std::optional<rejoiner::found_primary> rejoiner::find_primary(const local_server& server)
{
    const auto deadline = clock::now() + opts_.wait;
    for (bool is_first = true;; is_first = false) {
        // A failover or switchover may itself be waiting for a standby to start.
        const bool must_start_promptly = server.is_standby() && !server.interrupted_run();
        bool may_change = true;
        try {
            auto report = query_proxies(opts_);
            const auto* const primary = report.primary();
            if (!primary) {
                may_change = !must_start_promptly && !report.is_paused &&
                             (report.is_failover_running || is_first);
                throw no_primary{"pgtorii has no primary",
                                 "If this server was the primary and has not been replaced, "
                                 "start it. See pcp_failover_history."};
            }
            const auto* const local_node = report.local_backend(server.setting("port"));
            forbids_start_ =
                forbids_start_ || (local_node && local_node != primary && !server.is_standby());
            if (primary == local_node && !server.interrupted_run()) {
                // pgtorii names this stopped server as the primary, but may be about to replace
                // it. Ask again before believing it.
                if (must_start_promptly || !(report.is_failover_running || is_first) ||
                    clock::now() >= deadline)
                    return std::nullopt;
                std::this_thread::sleep_for(retry_interval);
                continue;
            }
            may_change = !must_start_promptly;
            primary_server source{server.program("psql"), opts_, primary->address};
            auto facts = source.read_facts();
            return found_primary{std::move(report), std::move(source), std::move(facts)};
        } catch (const no_primary&) {
            if (!may_change || clock::now() >= deadline) throw;
        }
        std::this_thread::sleep_for(retry_interval);
    }
}

/// Gathers what decide() needs, and completes the primary's facts in `found`.
local_facts rejoiner::examine(const local_server& server, found_primary& found,
                              const standby_settings& standby) const
{
    auto& [report, source, primary] = found;
    auto local = inspect(server, source, primary);
    local.rewind_has_failed = failed_rewind_source_ == primary.identity();
    local.sender = find_upstream(server.settings(), standby, report.backends);
    if (local.sender == upstream::primary && !standby.slot.empty() &&
        !source.has_slot(standby.slot))
        local.sender = upstream::none;
    // A failover in progress has disabled (sealed) primary_conninfo to keep this standby from
    // the old primary, so leave the setting alone. A pgtorii in a network partition may not know of
    // that failover.
    const bool may_be_old_primary =
        is_unattended() && primary.history.back().id <= local.history.back().id;
    const auto seal = ha::seal_of(server.settings().at("primary_conninfo"));
    if ((report.is_failover_running || may_be_old_primary) && !seal.empty() && seal != rejoin_seal)
        local.sender = upstream::other;
    if (decide(local, primary, opts_.permitted).what == action::rewind)
        primary.read_error = source.find_unreadable_file();
    return local;
}

/// Chooses an action and performs it. Returns false if the data directory has changed, and
/// another action must be chosen.
bool rejoiner::attempt(const local_server& server)
{
    auto found = find_primary(server);
    if (!found) {
        out_ << "Action: nothing, because this server is the current primary.\n";
        return true;
    }
    auto& [report, source, primary] = *found;
    const auto& address = report.primary()->address;
    const auto* const local_node = report.local_backend(server.setting("port"));
    standby_choice choice{opts_, server, source, report};
    const auto& standby = choice.settings();
    const auto local = examine(server, *found, standby);
    const auto chosen = decide(local, primary, opts_.permitted);
    forbids_start_ = chosen.forbids_start;
    if (!opts_.is_dry_run && needs_seal(local, chosen, server.settings(), report.backends))
        seal_standby(server);
    out_ << fmt::format("The primary is {}, on timeline {}.\n", address.text(),
                        primary.history.back().id);
    if (chosen.what == action::refuse)
        throw refusal{"the server cannot rejoin: " + chosen.reason, chosen.hint};
    out_ << fmt::format("Action: {}, because {}.\n",
                        action_names.at(static_cast<std::size_t>(chosen.what)), chosen.reason)
         << std::flush;
    const action_context context{opts_, server, local, source, primary, chosen, standby, terminal_};
    // After an interrupted run, this check comes last: the user can't correct the configuration
    // until the run is finished.
    const auto check_limits = [&] {
        check_standby_limits(adopt_parameters(server, primary, opts_.is_dry_run, out_),
                             primary.limits);
    };
    if (!local.interrupted_run) check_limits();
    if (chosen.what == action::nothing) {
        preserve_files(context);
        return true;
    }
    choice.complete(terminal_);
    for (const auto& [name, value] : standby.changes(server.settings())) {
        if (name != "primary_conninfo")
            out_ << fmt::format("New setting: {} = '{}'\n", name, value);
    }
    const bool creates_slot = !standby.slot.empty() && !source.has_slot(standby.slot);
    if (!perform(context)) return false;
    if (opts_.is_dry_run) return true;
    // Register an existing replication slot with pgtorii too. It may be a copy made by pgtorii,
    // which retains only a limited amount of WAL until it is registered.
    const bool registers_slot = creates_slot || (!standby.slot.empty() && opts_.slot.empty());
    const bool is_recorded = registers_slot && local_node && report.register_slot(*local_node);
    if (creates_slot && !is_recorded)
        terminal_ << fmt::format("WARNING:  pgtorii has not recorded replication slot \"{}\", "
                                 "and will not drop it\n",
                                 standby.slot);
    // A copy has a new control file, with other limits.
    if (local.interrupted_run || chosen.copies_data()) check_limits();
    out_ << "The server can now be started as a standby.\n";
    return true;
}

/// Lists the files that the action affects, and archives pending WAL before the action deletes
/// it.
void rejoiner::preserve_files(const action_context& context)
{
    archive_backlog backlog{context};
    review_inventory(context, out_);
    backlog.print(out_);
    out_.flush();
    if (!opts_.is_dry_run) backlog.clear();
}

bool rejoiner::perform(const action_context& context)
{
    const auto what = context.chosen.what;
    check_trigger_file(context);
    storage_map{context.server.directory(), context.server.save_directory()}.require_mounts();
    if (context.chosen.copies_data()) check_tablespaces(context);
    if (opts_.rebuilds && what == action::base_backup) check_disk_space(context);
    if (!opts_.is_dry_run && what != action::finish) context.source.hold_wal();
    if (what != action::finish) preserve_files(context);
    if (opts_.is_dry_run) {
        out_ << "This was a dry run: nothing was changed.\n";
        return true;
    }
    if (context.local.interrupted_run) restore_links(context, context.local.interrupted_run->saved);
    remove_partial_backup(context);
    if (what == action::finish) {
        directory_change{context}.abandon();
        return false;
    }
    if (what == action::follow) follow_primary(context);
    if (what == action::base_backup) take_base_backup(context);
    if (what == action::rewind && !try_rewind(context)) return false;
    forbids_start_ = false;
    context.source.ensure_slot(context.standby.slot);
    return true;
}

bool rejoiner::try_rewind(const action_context& context)
{
    try {
        rewind_directory(context);
        return true;
    } catch (const failure& error) {
        if (!error.hint.empty()) throw;  // the user can correct this error
        report_error(error, terminal_);
        failed_rewind_source_ = context.primary.identity();
        return false;
    }
}

}  // namespace pgtorii::admin::rejoin
