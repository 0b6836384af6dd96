#include "admin/rejoin/link_isolation.hpp"
#include "admin/rejoin/rejoin_actions.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/wal_directory.hpp"
#include "ha/client/reply_frames.hpp"
#include "ha/orders/archive_guard.hpp"

#include <fmt/format.h>

#include <ostream>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::string_view checkpoint_label = "last common checkpoint at ";

class rewinder {
public:
    explicit rewinder(const action_context& context)
        : context_(context),
          server_(context.server),
          directory_(server_.directory()),
          fork_(*find_fork(context.local.history, context.primary.history)),
          segment_bytes_(context.local.control.segment_bytes),
          change_(context)
    {
    }

    void run()
    {
        if (change_.condition() == data_condition::rewinding)
            prepare_retry();
        else
            prepare();
        pg_rewind("--progress", &context_.terminal);
        if (!fs::exists(directory_ / "backup_label")) give_up("pg_rewind found nothing to rewind");
        complete_wal();
        reset_archive_status();
        change_.finish();
    }

private:
    void prepare()
    {
        try {
            if (context_.local.control.state != server_state::shut_down) recover_from_crash();
            change_.save_wal(find_replay_start());
        } catch (const std::exception&) {
            if (change_.condition() == data_condition::intact) change_.abandon();
            throw;
        }
        change_.set_condition(data_condition::rewinding);
    }

    /// Runs crash recovery in single-user mode. pg_rewind's own crash recovery recycles the WAL
    /// that it then needs, and refuses a standby. Before PostgreSQL 16, it also needs a checkpoint
    /// on the target's last timeline.
    void recover_from_crash()
    {
        context_.terminal << "Running crash recovery.\n" << std::flush;
        // Recovery runs in a directory of symbolic links, so that the real data directory keeps the
        // PG_VERSION that prevents a start.
        const auto links = change_.saved() / "recovery";
        fs::create_directory(links, directory_);
        for (const auto& each : entries_of(directory_)) {
            const auto name = each.filename();
            if (name != "PG_VERSION" && name != "postmaster.pid" && name.extension() != ".signal")
                fs::create_symlink(each, links / name);
        }
        replace_file(links / "PG_VERSION", fmt::format("{}\n", server_.major()));
        command recover{{server_.program("postgres"), "--single"}};
        auto& words = recover.words;
        words.insert(words.end(), server_.arguments().begin(), server_.arguments().end());
        words.insert(words.end(), {"--data_directory=" + links.string(), "--wal_keep_size=1000TB",
                                   "--log_destination=stderr", "template1"});
        const auto recovered = child_process{recover}.finish();
        change_.save_new_files();
        if (!recovered.succeeded) throw failure{"postgres failed: " + recovered.errors};
        if (server_.read_control(directory_).position <= fork_.end)
            give_up("crash recovery ended before the point of divergence");
    }

    /// Returns the redo position of the last common checkpoint, or zero if it is not known.
    std::uint64_t find_replay_start() const
    {
        const auto messages = pg_rewind("--dry-run", nullptr).errors;
        const std::string checkpoint{word_after(messages, checkpoint_label)};
        const auto lsn = ha::lsn_from(checkpoint);
        if (!lsn) throw failure{"pg_rewind found nothing to rewind: " + messages};
        const auto id = segment_at(context_.local.history, *lsn, segment_bytes_).timeline_id;
        const command dump{{server_.program("pg_waldump"), "-p", directory_ / "pg_wal", "-t",
                            std::to_string(id), "-s", checkpoint, "-n", "1"}};
        return ha::lsn_from(word_after(child_process{dump}.finish().output, " redo ")).value_or(0);
    }

    /// Restores the WAL and the control file that the interrupted pg_rewind started from.
    void prepare_retry() const
    {
        for (const auto& each : entries_of(change_.saved() / "pg_wal"))
            copy_file_durably(each, directory_ / "pg_wal" / each.filename());
        copy_file_durably(change_.saved() / "global/pg_control", directory_ / "global/pg_control");
        fs::remove(directory_ / "backup_label");
        // Remove empty PG_VERSION files: pg_rewind creates a file before it fills it, and never
        // overwrites a PG_VERSION.
        std::vector parents{directory_ / "base"};
        for (const auto& link : entries_of(directory_ / "pg_tblspc"))
            parents.push_back(link / context_.primary.version_directory);
        for (const auto& parent : parents) {
            for (const auto& database : entries_of(parent)) {
                const auto file = database / "PG_VERSION";
                if (fs::exists(file) && fs::is_empty(file)) fs::remove(file);
            }
        }
    }

    /// Runs pg_rewind. Removes non_data_files() first, because pg_rewind fails on links and
    /// read-only files.
    command_result pg_rewind(const char* mode, std::ostream* progress) const
    {
        change_.remove_non_data_files();
        isolate_links(context_, change_.saved());
        auto cmd = with_connection({server_.program("pg_rewind"), mode, "--no-ensure-shutdown",
                                    "-D", directory_, "--source-server"},
                                   context_.source.conninfo());
        if (server_.setting("fsync") == "off") cmd.words.emplace_back("--no-sync");
        if (context_.local.has_archive) {
            // Before PostgreSQL 15, pg_rewind reads restore_command only from the data directory.
            replace_file(
                directory_ / "postgresql.conf",
                with_settings({}, {{"restore_command", ha::without_archive_guard(
                                                           server_.setting("restore_command"))}}));
            cmd.words.emplace_back("--restore-target-wal");
        }
        cmd.progress = progress;
        auto result = run_checked(cmd);
        restore_links(context_, change_.saved());
        return result;
    }

    /// Restores common WAL that the primary no longer has, which older releases of pg_rewind
    /// remove.
    void complete_wal()
    {
        const wal_directory saved{change_.saved(), context_.local.control};
        const wal_directory wal{directory_, context_.local.control};
        const auto copied = wal.segments();
        for (const auto& each : saved.segments()) {
            if (each.start + segment_bytes_ <= fork_.end && !copied.contains(each))
                copy_file_durably(saved.file_of(each), wal.file_of(each));
        }
        flush_path(directory_ / "pg_wal");
        const auto start = ha::lsn_from(
            word_after(read_bytes(directory_ / "backup_label"), "START WAL LOCATION: "));
        const auto missing =
            first_missing_segment(context_.primary.history, wal.segments(), start.value_or(0),
                                  context_.primary.position, segment_bytes_);
        if (missing && !context_.local.has_archive)
            give_up(fmt::format("WAL segment {} is missing after pg_rewind",
                                segment_name(*missing, segment_bytes_)));
    }

    /// Marks WAL files as archived, because pg_rewind has replaced archive_status with the
    /// primary's. Otherwise, after a promotion, this server would archive files a second time, and
    /// a command that refuses to overwrite would be stuck.
    void reset_archive_status() const
    {
        if (server_.setting("archive_mode") != "on") return;
        const wal_directory wal{directory_, context_.local.control};
        for (const auto& name : wal.unarchived_files(false)) wal.mark_archived(name);
        for (const auto& each : wal.segments()) {
            if (each.start + segment_bytes_ <= fork_.end)
                wal.mark_archived(segment_name(each, segment_bytes_));
        }
    }

    [[noreturn]] void give_up(const std::string& why)
    {
        if (change_.condition() == data_condition::intact) change_.save_wal(fork_.end);
        change_.set_condition(data_condition::unusable);
        throw failure{why};
    }

    const action_context& context_;
    const local_server& server_;
    const fs::path& directory_;
    timeline fork_;
    std::uint64_t segment_bytes_;
    directory_change change_;
};

}  // namespace

void rewind_directory(const action_context& context)
{
    // Before PostgreSQL 16, pg_rewind takes the source's timeline from its last checkpoint.
    if (!context.primary.has_checkpoint_on_timeline && context.server.major() < 16)
        context.source.checkpoint();
    rewinder{context}.run();
}

}  // namespace pgtorii::admin::rejoin
