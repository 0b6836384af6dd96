#include "admin/rejoin/archive_backlog.hpp"

#include "admin/pcp_client/pcp_client_record.hpp"
#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/inventory.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "config/text/secret.hpp"

#include <fmt/format.h>

#include <ostream>

namespace pgtorii::admin::rejoin {
namespace {

/// Limits both the time that one archive_command may produce no output and the total time of failed
/// commands.
constexpr std::chrono::seconds archive_timeout{60};

std::string archive_obstacle(const local_server& server)
{
    if (server.interrupted_run()) return "an earlier run was interrupted";
    if (server.setting("archive_mode") == "off") return "archive_mode is off";
    if (!server.setting("archive_library").empty())
        return "only a running server can use archive_library";
    return server.setting("archive_command").empty() ? "archive_command is not set" : "";
}

std::vector<fs::path> saved_wal_in(const fs::path& directory)
{
    std::error_code unreadable;
    if (!fs::exists(directory, unreadable)) return {};
    auto files = entries_of(directory);
    std::erase_if(files, [](const fs::path& each) {
        return !is_cluster_path("pg_wal" / each.filename(), {});
    });
    return files;
}

}  // namespace

archive_backlog::archive_backlog(const action_context& context)
    : context_(context),
      wal_(context.server.directory(), context.local.control),
      unarchived_directory_(context.server.save_directory() /
                            fmt::format("unarchived-{}", context.local.control.system_identifier)),
      why_not_archivable_(archive_obstacle(context.server))
{
    const auto mode = context.server.setting("archive_mode");
    // Archive nothing new after an interrupted rejoin: the files in archive_status may be copies of
    // the primary's.
    if (context.local.interrupted_run || (mode != "on" && !context.chosen.copies_data())) return;
    for (const auto& name : wal_.unarchived_files(mode != "off")) {
        if (is_common_wal(name, context.chosen.common, context.local.control.segment_bytes))
            pending_.push_back(name);
    }
}

void archive_backlog::print(std::ostream& out) const
{
    const bool archives = why_not_archivable_.empty();
    for (const auto& each : saved_wal_in(unarchived_directory_))
        out << (archives ? "Archive: " : "Keep: ") << each.string() << '\n';
    for (const auto& name : pending_)
        out << (archives ? "Archive: " : "Save: ") << "pg_wal/" << name << '\n';
}

void archive_backlog::clear()
{
    archive_saved_files();
    for (const auto& name : pending_) {
        if (!archive("pg_wal/" + name)) save(name);
        wal_.mark_archived(name);
    }
    const auto left = saved_wal_in(unarchived_directory_);
    if (left.empty()) return;
    context_.terminal << fmt::format(
        "WARNING:  could not archive {} WAL file(s), beginning with {}: {}\n"
        "DETAIL:  They are saved in \"{}\". Recovery from an earlier base backup needs them.\n"
        "HINT:  Move them to the archive, or correct archive_command and run this command again.\n",
        left.size(), left.front().filename().string(),
        pcp_client::escape_for_terminal(
            config::without_passwords(why_not_archivable_ + first_error_)),
        unarchived_directory_.c_str());
}

/// Runs archive_command for one file. After a failure, later files are still tried: the command may
/// reject a file that it stored just before the server crashed.
bool archive_backlog::archive(const fs::path& file)
{
    if (!why_not_archivable_.empty() || failed_command_time_ >= archive_timeout) return false;
    const auto& server = context_.server;
    const auto line = expand_archive_command(server.setting("archive_command"), file.string());
    const auto began = clock::now();
    try {
        run_checked({.words = {"/bin/sh", "-c", line},
                     .environment = {{"PGDATA", server.directory()}},
                     .idle_timeout = archive_timeout,
                     .directory = server.directory(),
                     .name = "archive_command"});
        return true;
    } catch (const failure& error) {
        if (first_error_.empty()) first_error_ = error.what();
        failed_command_time_ += clock::now() - began;
        return false;
    }
}

void archive_backlog::archive_saved_files()
{
    // archive_command expects a relative path that needs no quotes, so use a symbolic link.
    const auto link = context_.server.directory() / fmt::format("{}.wal", temporary_prefix);
    const auto files = saved_wal_in(unarchived_directory_);
    if (!files.empty()) replace_link(link, unarchived_directory_);
    for (const auto& each : files) {
        if (archive(link.filename() / each.filename())) fs::remove(each);
    }
    fs::remove(link);
    std::error_code not_empty;
    fs::remove(unarchived_directory_, not_empty);
}

void archive_backlog::save(const std::string& name) const
{
    const auto incomplete =
        save_location(context_) / unarchived_directory_.filename() / temporary_prefix;
    try {
        create_directory_durably(unarchived_directory_);
        copy_file_durably(context_.server.directory() / "pg_wal" / name, incomplete);
        fs::rename(incomplete, unarchived_directory_ / name);
        flush_path(unarchived_directory_);
    } catch (const std::exception& error) {
        std::error_code ignored;
        fs::remove(incomplete, ignored);
        throw failure{fmt::format("could not archive or save WAL file {}: {}{}; {}", name,
                                  why_not_archivable_, first_error_, error.what()),
                      "Correct archive_command, or specify another place with --save-dir."};
    }
}

}  // namespace pgtorii::admin::rejoin
