#include "admin/rejoin/systemd_host.hpp"

#include "admin/parameters/restart_request.hpp"
#include "admin/pcp_client/pcp_client_record.hpp"
#include "admin/rejoin/auto_conf.hpp"
#include "admin/rejoin/rebuild.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/rejoiner.hpp"
#include "admin/rejoin/replacement_watch.hpp"
#include "config/text/secret.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <ostream>
#include <streambuf>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

/// Passes each complete line to a function.
class line_splitter final : public std::streambuf {
public:
    explicit line_splitter(std::function<void(std::string_view)> take) : take_(std::move(take)) {}

private:
    int_type overflow(int_type next) override
    {
        if (next == '\n')
            take_(std::exchange(line_, {}));
        else if (next != traits_type::eof())
            line_ += traits_type::to_char_type(next);
        return traits_type::not_eof(next);
    }

    std::function<void(std::string_view)> take_;
    std::string line_;
};

/// Returns true if the WAL directory or a tablespace is empty, as the mount point of a missing file
/// system is. An interrupted rejoin may have emptied them itself.
bool lacks_mount(const fs::path& directory)
{
    auto locations = entries_of(directory / "pg_tblspc");
    locations.push_back(directory / "pg_wal");
    return !parse_journal(read_bytes(directory / "PG_VERSION")) &&
           std::ranges::any_of(locations,
                               [](const auto& each) { return entries_of(each).empty(); });
}

}  // namespace

systemd_host::systemd_host(options opts, unit_control& unit, std::ostream& log)
    : opts_(std::move(opts)),
      unit_(unit),
      log_(log)
{
    opts_.wait = {};  // the supervisor does the retrying
}

host_facts systemd_host::observe()
{
    host_facts facts{.condition = observe_server()};
    if (facts.condition == server_condition::changing ||
        facts.condition == server_condition::stopped)
        return facts;
    facts.is_standby = starts_as_standby();
    facts.is_primary = has_complete_data() && !facts.is_standby &&
                       !fs::exists(directory_ / "recovery.signal") &&
                       !fs::exists(directory_ / "backup_label");
    facts.is_restart_requested =
        facts.condition == server_condition::running && is_restart_requested();
    observe_cluster(facts);
    // A person may have stopped or started the server while pgtorii was slow to answer.
    if (next_step(facts) != supervision_step::rest && observe_server() != facts.condition)
        facts.condition = server_condition::changing;
    return facts;
}

bool systemd_host::finds_directory()
{
    if (!directory_.empty()) return fs::exists(directory_ / "PG_VERSION");
    try {
        directory_ = find_data_directory(opts_);
        return true;
    } catch (const failure&) {
        return false;
    }
}

bool systemd_host::starts_as_standby() const
{
    return has_complete_data() && fs::exists(directory_ / "standby.signal");
}

bool systemd_host::has_complete_data() const
{
    const auto version = directory_.empty() ? "" : read_bytes(directory_ / "PG_VERSION");
    return !version.empty() && !parse_journal(version);
}

/// A request that is old, or that was copied from another server, is ignored.
bool systemd_host::is_restart_requested() const
{
    constexpr std::chrono::seconds life{20};
    const auto file = directory_ / parameters::restart_file_name;
    const auto pid = read_bytes(file);
    std::error_code gone;
    return pid.ends_with('\n') && read_bytes(directory_ / "postmaster.pid").starts_with(pid) &&
           fs::file_time_type::clock::now() - life < fs::last_write_time(file, gone);
}

server_condition systemd_host::observe_without_data()
{
    const auto server = find_configured_server(opts_);
    if (!server) return server_condition::missing;
    if (port_.empty()) port_ = server->port;
    return may_refill(opts_, *server) ? server_condition::failed : server_condition::missing;
}

void systemd_host::record_storage()
{
    try {
        if (!lacks_mount(directory_))
            storage_map{directory_, save_directory_of(opts_, directory_)}.update();
        has_storage_failed_ = false;
    } catch (const std::runtime_error& error) {
        if (!std::exchange(has_storage_failed_, true)) report_error(error, log_);
    }
}

server_condition systemd_host::observe_server()
{
    using enum server_condition;
    const auto unit = unit_.state();
    if (unit.is_changing) return changing;
    const bool has_directory = finds_directory();
    if (const auto server = has_directory ? find_postmaster(directory_) : std::nullopt) {
        if (server->status.empty() || server->status == "stopping") return changing;
        port_ = server->port;
        is_starting_ = server->status == "starting";
        if (!is_starting_) record_storage();
        return running;
    }
    // The files do not matter then: a person may be restoring a backup.
    if (!unit.has_failed && !unit.is_owed_a_start) return stopped;
    if (!has_directory) return observe_without_data();
    if (lacks_mount(directory_)) return missing;
    const local_server server{opts_, local_server::access::read};
    port_ = server.setting("port");
    if (unit.is_owed_a_start || server.interrupted_run() || !server.was_shut_down() ||
        fs::exists(directory_ / "postmaster.pid"))
        return failed;
    // After pg_ctl stop, the unit's own stop command fails. Make that look like any clean stop.
    unit_.reset_failure();
    return stopped;
}

void systemd_host::observe_cluster(host_facts& facts)
{
    std::optional<proxy_report> report;
    const backend* local_node = nullptr;
    node_standing standing;
    try {
        report = query_proxies(opts_);
        local_node = report->local_backend(port_);
        if (local_node) standing = report->standing_of(*local_node);
        silence_cause_.clear();
    } catch (const no_primary& error) {
        if (std::exchange(silence_cause_, error.what()).empty()) report_error(error, log_);
        facts.is_left_alone = is_left_alone_;
        return;
    }
    if (local_node) node_id_ = local_node->id;
    // Without a data directory, the port is not known, and neither is the backend.
    is_left_alone_ = report->is_paused || standing.is_detached || (!local_node && !port_.empty());
    facts.is_left_alone = is_left_alone_;
    facts.is_failover_running = report->is_failover_running;
    if (const auto* const primary = report->primary())
        facts.primary =
            primary == local_node ? named_primary::this_server : named_primary::other_server;
    if (facts.condition != server_condition::running) return;
    // pgtorii cannot see whether a standby that is not yet consistent receives WAL.
    facts.is_stalled = facts.is_standby && (standing.is_stalled || is_starting_);
    facts.is_replaced = find_successor(opts_, directory_, *report).has_value();
}

plan systemd_host::preview_rejoin()
{
    return rejoiner{opts_, log_, log_}.preview();
}

rejoin_outcome systemd_host::rejoin()
{
    unit_.claim();  // the crash recovery of pg_rewind ends like a clean stop
    line_splitter lines{std::bind_front(&systemd_host::on_output_line, this)};
    std::ostream output{&lines};
    rejoiner once{opts_, output, output};
    try {
        once.run();
    } catch (const std::exception& error) {
        report_error(error, log_);
        return {.may_start = !once.forbids_start() && starts_as_standby(),
                .is_refused = dynamic_cast<const refusal*>(&error) != nullptr,
                .error = error.what()};
    }
    if (finds_directory() && starts_as_standby()) return {.may_start = true};
    return {.error = "pgtorii names this server as the primary"};
}

/// Shows the action, and the progress lines of pg_rewind and pg_basebackup.
void systemd_host::on_output_line(std::string_view line)
{
    constexpr std::chrono::seconds progress_period{5};
    constexpr std::string_view action_prefix = "Action: ";
    log_ << line << '\n' << std::flush;
    constexpr auto working = problems::supervisor_state::working;
    if (line.starts_with(action_prefix) && !line.contains("nothing"))
        send_activity({working, fmt::format("rejoining: {}", line.substr(action_prefix.size()))});
    else if (line.contains("%)") && now() >= sent_at_ + progress_period)
        send_activity({working, fmt::format("copying from the primary: {}", line)});
}

void systemd_host::stop()
{
    unit_.stop();
    if (has_processes(directory_))
        throw failure{"the server still runs after its systemd unit was stopped"};
}

void systemd_host::start()
{
    try {
        unit_.start();
    } catch (const failure& error) {
        if (directory_.empty() || !undo_trial(directory_)) throw;
        report_error(error, log_);
        log_ << "pgtorii supervisor: starting the server with its previous parameters\n"
             << std::flush;
        unit_.start();
    }
    if (!directory_.empty()) fs::remove(directory_ / parameters::undo_file_name);
}

bool systemd_host::ask_to_start()
{
    return !node_id_.empty() && silence_cause_.empty() && request_primary_restart(opts_, node_id_);
}

void systemd_host::restart()
{
    fs::remove(directory_ / parameters::restart_file_name);
    stop();
    start();
}

void systemd_host::announce(const problems::supervisor_activity& activity)
{
    if (std::exchange(logged_, activity) != activity && !activity.text.empty())
        log_ << "pgtorii supervisor: "
             << pcp_client::escape_for_terminal(config::without_passwords(activity.text)) << '\n'
             << std::flush;
    const bool is_due = activity.state != problems::supervisor_state::idle &&
                        now() >= sent_at_ + problems::supervisor_reports::life / 4;
    if (activity != sent_ || is_due) send_activity(activity);
}

void systemd_host::send_activity(const problems::supervisor_activity& activity)
{
    if (node_id_.empty() || !silence_cause_.empty()) return;
    announce_to_proxies(opts_, node_id_, problems::encode_activity(activity));
    sent_ = activity;
    sent_at_ = now();
}

}  // namespace pgtorii::admin::rejoin
