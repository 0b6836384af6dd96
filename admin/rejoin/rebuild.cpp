#include "admin/rejoin/rebuild.hpp"

#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/directory_change.hpp"
#include "admin/rejoin/installation.hpp"
#include "admin/rejoin/proxy_report.hpp"
#include "admin/rejoin/rejoin_failure.hpp"

#include <fmt/format.h>

#include <cstdlib>
#include <fcntl.h>
#include <ostream>
#include <sys/file.h>
#include <sys/stat.h>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

bool belongs_to_host(const std::string& name)
{
    return parameters::scope_of(name) == parameters::parameter_scope::host;
}

}  // namespace

bool configured_server::is_empty() const
{
    return !fs::exists(directory / "PG_VERSION") && !fs::exists(directory / "global/pg_control") &&
           entries_of(directory / "base").empty();
}

std::optional<configured_server> find_configured_server(const options& opts)
{
    if (!fs::exists(opts.directory / "postgresql.conf")) return std::nullopt;
    for (const auto& bin : installations(opts, {})) {
        const auto show = [&](const char* name) {
            return child_process{show_setting(bin, {"-D", opts.directory}, name)}.finish();
        };
        const auto shown = show("data_directory");
        if (!shown.succeeded) continue;
        const auto directory = fs::weakly_canonical(shown.output);
        return configured_server{directory, save_directory_of(opts, directory),
                                 show("port").output};
    }
    return std::nullopt;
}

bool may_refill(const options& opts, const configured_server& server)
{
    return opts.permitted.allows_base_backup && server.is_empty() && server.storage().is_known();
}

void remove_data_files(const fs::path& directory, std::string_view version_directory)
{
    for (const auto& each : entries_of(directory / "base")) fs::remove_all(each);
    for (const auto& each : entries_of(directory / "pg_tblspc"))
        fs::remove_all(each / version_directory);
    for (const auto& each : entries_of(directory / "pg_wal")) {
        if (is_cluster_path("pg_wal" / each.filename(), {})) fs::remove_all(each);
    }
}

rebuild::rebuild(const options& opts, configured_server server, std::ostream& out)
    : opts_(opts),
      server_(std::move(server)),
      out_(out)
{
}

bool rebuild::run()
{
    const auto& directory = server_.directory;
    server_.storage().require_mounts();
    const auto source = find_primary();
    const auto primary = source.read_facts();
    if (!opts_.is_dry_run && !fs::exists(directory)) {
        ::umask(077);
        create_directory_durably(directory);
    }
    // Without O_CLOEXEC, as in local_server: the lock lasts as long as the copy command.
    const runtime::descriptor lock{::open(directory.c_str(), O_RDONLY | O_DIRECTORY)};
    if (!opts_.is_dry_run && ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0)
        throw failure{fmt::format("could not lock \"{}\"", directory.c_str()),
                      "Check that no other pgtorii rejoin is running."};
    if (!opts_.is_dry_run && has_processes(directory))
        throw failure{fmt::format("a server is running in \"{}\"", directory.c_str()),
                      "Stop it first."};
    if (!needs_copy(primary)) return true;
    out_ << fmt::format("The data directory {} gets a new copy.\n", directory.c_str())
         << std::flush;
    if (opts_.is_dry_run) {
        out_ << "This was a dry run: nothing was changed.\n";
        return false;
    }
    // PostgreSQL allows no access for others, which the mount point of a new disk may have.
    fs::permissions(directory, fs::perms::others_all | fs::perms::group_write,
                    fs::perm_options::remove);
    if ((fs::status(directory).permissions() & fs::perms::group_read) == fs::perms::none)
        ::umask(077);
    if (opts_.copy_command.empty())
        prepare_base_backup(primary, source.read_auto_conf());
    else
        run_copy_command(primary, source.read_auto_conf());
    fs::remove(server_.unfinished_copy_mark());
    if (fs::exists(server_.save_directory)) flush_path(server_.save_directory);
    return true;
}

primary_server rebuild::find_primary() const
{
    const auto report = query_proxies(opts_);
    const auto* const primary = report.primary();
    if (!primary || report.is_failover_running) throw no_primary{"pgtorii has no primary"};
    if (primary == report.local_backend(server_.port))
        throw no_primary{"pgtorii names this server as the primary"};
    return {installations(opts_, {}).front() / "psql", opts_, primary->address};
}

/// Returns false if an ordinary rejoin can use the data. Throws `refusal` if it must be kept.
bool rebuild::needs_copy(const primary_facts& primary) const
{
    const auto& directory = server_.directory;
    const auto bin = find_programs(opts_, {}, primary.major);
    if (const auto mark = server_.unfinished_copy_mark(); fs::exists(mark)) {
        // A person may have completed the copy, and used the server.
        const auto last_start = directory / "postmaster.opts";
        if (!opts_.discards_data && fs::exists(last_start) &&
            fs::last_write_time(last_start) > fs::last_write_time(mark))
            throw refusal{
                "the server has run since --copy-command failed",
                fmt::format("To keep its data, remove \"{}\". Otherwise use --discard-data.",
                            mark.c_str())};
        return true;
    }
    if (server_.is_empty()) {
        if (!opts_.discards_data) server_.storage().require_unused_targets();
        return true;
    }
    const auto version = read_bytes(directory / "PG_VERSION");
    if (const auto earlier_run = parse_journal(version)) {
        if (opts_.copy_command.empty()) return false;
        if (opts_.discards_data || earlier_run->condition == data_condition::unusable) return true;
        throw refusal{"an earlier run was interrupted",
                      "Finish it without --copy-command, or use --discard-data."};
    }
    if (!version.empty() && std::atoi(version.c_str()) != primary.major)
        throw refusal{fmt::format("\"{}\" is not a data directory of PostgreSQL {}",
                                  directory.c_str(), primary.major)};
    if (opts_.discards_data) return true;
    const auto shown = child_process{{{bin / "pg_controldata", "-D", directory}}}.finish();
    if (shown.succeeded && !version.empty()) {
        const auto control = parse_control_data(shown.output);
        if (control.system_identifier == primary.system_identifier) return false;
        // Only after a shutdown is the control file up to date. A dry run precedes that.
        if (is_unused_cluster(shown.output) &&
            (opts_.is_dry_run || control.state == server_state::shut_down))
            return true;
    }
    throw refusal{fmt::format("\"{}\" has data that is not the primary's", directory.c_str()),
                  "If nobody needs it, use --discard-data."};
}

/// Returns the ALTER SYSTEM settings that describe this host, and not its former data.
std::string rebuild::own_settings() const
{
    if (fs::exists(server_.unfinished_copy_mark()))
        return read_bytes(server_.unfinished_copy_mark());
    return without_settings(
        read_bytes(server_.directory / "postgresql.auto.conf"), [](const std::string& name) {
            return !belongs_to_host(name) || name.starts_with("recovery_target") ||
                   name == "promote_trigger_file" || name == "primary_conninfo";
        });
}

/// Gives the server the primary's ALTER SYSTEM settings, except those of its host.
void rebuild::inherit_settings(const std::string& auto_conf) const
{
    replace_file(server_.directory / "postgresql.auto.conf",
                 without_settings(auto_conf, belongs_to_host) + own_settings());
}

void rebuild::prepare_base_backup(const primary_facts& primary, const std::string& auto_conf) const
{
    const auto& directory = server_.directory;
    server_.storage().restore_links();
    for (const auto* const name : {"pg_wal", "pg_tblspc"})
        create_directory_durably(directory / name);
    inherit_settings(auto_conf);
    const auto settings = read_server_settings(find_programs(opts_, {}, primary.major),
                                               {"-D", opts_.directory}, primary.major, false);
    const auto saved = make_dated_directory(server_.save_directory, {});
    create_directory_durably(saved / "files");
    for (const auto& each : entries_of(directory)) {
        const auto name = each.filename().string();
        if (!is_cluster_path(name, {}) && !name.starts_with(temporary_prefix) &&
            !is_within(directory / "pg_wal", each))
            duplicate(each, saved / "files" / name, hard_links::where_possible);
    }
    replace_file(saved / "settings", format_conninfo(settings));
    replace_file(directory / "PG_VERSION", format_journal({.condition = data_condition::unusable,
                                                           .major = primary.major,
                                                           .saved = saved,
                                                           .source = primary.identity()}));
}

void rebuild::run_copy_command(const primary_facts& primary, const std::string& auto_conf) const
{
    const auto& directory = server_.directory;
    create_directory_durably(server_.save_directory);
    replace_file(server_.unfinished_copy_mark(), own_settings());
    server_.storage().restore_links();
    remove_data_files(directory, primary.version_directory);
    for (const auto& each : entries_of(directory)) {
        const auto name = each.filename().string();
        // A link or a mount point stays, so that the WAL keeps its file system.
        if (std::error_code in_use; name == "pg_wal" && !fs::is_symlink(each))
            fs::remove(each, in_use);
        if (name == "pg_wal") continue;
        if (is_cluster_path(name, {}) || name == "postgresql.auto.conf" ||
            name == "postmaster.opts")
            fs::remove_all(each);
    }
    run_checked({.words = {"/bin/sh", "-c", opts_.copy_command},
                 .environment = {{"PGDATA", directory}},
                 .progress = &out_,
                 .name = "the copy command"});
    if (!fs::exists(directory / "PG_VERSION") || !fs::exists(directory / "global/pg_control"))
        throw failure{fmt::format("the copy command has left no database cluster in \"{}\"",
                                  directory.c_str())};
    replace_file(directory / "standby.signal", {});
    fs::remove(directory / "recovery.signal");
    // Of the restored settings, only restore_command is kept.
    const auto restored =
        without_settings(read_bytes(directory / "postgresql.auto.conf"),
                         [](const std::string& name) { return name != "restore_command"; });
    const auto is_replaced = [&](const std::string& name) {
        return name == "restore_command" && !restored.empty();
    };
    inherit_settings(without_settings(auto_conf, is_replaced) + restored);
    const auto settings = read_server_settings(find_programs(opts_, {}, primary.major),
                                               {"-D", opts_.directory}, primary.major, false);
    // With a recovery target from another file, the standby could promote itself.
    const auto file = directory / "postgresql.auto.conf";
    for (const auto* const name : recovery_targets) {
        if (settings.contains(name))
            replace_file(file, with_settings(read_bytes(file), {{name, ""}}));
    }
}

}  // namespace pgtorii::admin::rejoin
