#include "admin/rejoin/directory_change.hpp"

#include "admin/rejoin/inventory.hpp"
#include "admin/rejoin/link_isolation.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/wal_directory.hpp"
#include "ha/orders/archive_guard.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <ostream>
#include <unistd.h>

namespace pgtorii::admin::rejoin {
namespace {

void write_settings(const local_server& server, const std::map<std::string, std::string>& lines)
{
    const auto file = server.directory() / "postgresql.auto.conf";
    replace_file(file, with_settings(read_bytes(file), lines));
}

/// Adds the files at or below `path` that have no duplicate at `copy`.
void add_new_files(const fs::path& path, const fs::path& copy, std::vector<fs::path>& found)
{
    const auto type = fs::symlink_status(path).type();
    const bool is_new = type != fs::symlink_status(copy).type();
    if (type == fs::file_type::directory) {
        for (const auto& each : entries_of(path))
            add_new_files(each, copy / each.filename(), found);
    } else if (type == fs::file_type::symlink) {
        if (is_new || fs::read_symlink(path) != fs::read_symlink(copy)) found.push_back(path);
    } else if (type == fs::file_type::regular) {
        if (is_new || fs::last_write_time(path) != fs::last_write_time(copy)) found.push_back(path);
    }
}

}  // namespace

fs::path make_dated_directory(const fs::path& parent, std::string_view prefix)
{
    std::error_code cause;
    fs::create_directories(parent, cause);
    auto name = fmt::format("{}/{}{:%Y%m%dT%H%M%SZ}-XXXXXX", parent.c_str(), prefix,
                            fmt::gmtime(std::time(nullptr)));
    if (cause || !::mkdtemp(name.data())) {
        throw failure{fmt::format("could not create a directory in \"{}\": {}", parent.c_str(),
                                  cause ? cause.message() : std::strerror(errno)),
                      "Specify another place with --save-dir."};
    }
    flush_path(parent);
    flush_path(parent.parent_path());
    return name;
}

void seal_standby(const local_server& server)
{
    const auto conninfo = read_unsealed(server.setting("primary_conninfo"));
    if (conninfo) write_settings(server, {{"primary_conninfo", format_sealed(*conninfo)}});
}

void configure_standby(const action_context& context)
{
    replace_file(context.server.directory() / "standby.signal", {});
    auto lines = context.standby.changes(context.server.settings());
    // Keep recovery from restoring the old timeline's diverged WAL from the archive. A rewind or
    // base backup needs no such guard: it copies the new timeline's first segment, which recovery
    // prefers.
    const auto& local = context.local;
    if (context.chosen.what == action::follow && local.has_archive) {
        const auto size = local.control.segment_bytes;
        const auto fork = find_fork(local.history, context.primary.history);
        if (fork && fork->end != no_end)
            lines["restore_command"] = ha::with_archive_guard(
                context.server.setting("restore_command"),
                segment_name({fork->id, fork->end - fork->end % size}, size));
    }
    write_settings(context.server, lines);
}

directory_change::directory_change(const action_context& context)
    : context_(context),
      directory_(context.server.directory())
{
    if (context.local.interrupted_run) {
        journal_ = *context.local.interrupted_run;
        save_new_files();
        remove_non_data_files();
        return;
    }
    const auto& server = context.server;
    server.require_stopped();
    journal_ = {.major = server.major(),
                .saved = make_dated_directory(save_location(context), {}),
                .source = context.primary.identity(),
                .boot_id = context.local.boot_id};
    const auto version = read_bytes(directory_ / "PG_VERSION");
    try {
        fs::create_directory(saved() / "files");
        for (const auto& each : non_data_files(context))
            duplicate(directory_ / each, saved() / "files" / each, hard_links::where_possible);
        replace_file(saved() / "settings", format_conninfo(server.settings()));
        save_wal(no_end);
        set_condition(data_condition::intact);
        server.require_stopped();
        if (server.read_control(directory_) != context.local.control)
            throw failure{"the server was started in the meantime"};
    } catch (const std::exception&) {
        if (server.interrupted_run()) replace_file(directory_ / "PG_VERSION", version);
        fs::remove_all(saved());
        throw;
    }
}

void directory_change::set_condition(data_condition next)
{
    if (condition() == data_condition::intact && next != data_condition::intact) {
        // Make real copies, not hard links, because pg_rewind overwrites files in place.
        for (const auto& each : unknown_files(context_))
            duplicate(directory_ / each, saved() / "unknown" / each, hard_links::never);
    }
    journal_.condition = next;
    replace_file(directory_ / "PG_VERSION", format_journal(journal_));
}

void directory_change::save_wal(std::uint64_t from) const
{
    fs::create_directory(saved() / "global");
    replace_file(saved() / "global/pg_control", read_bytes(directory_ / "global/pg_control"));
    wal_directory{directory_, context_.local.control}.save(from, saved());
}

void directory_change::save_new_files() const
{
    std::vector<fs::path> found;
    for (const auto& each : non_data_files(context_))
        add_new_files(directory_ / each, saved() / "files" / each, found);
    if (found.empty()) return;
    const auto to = make_dated_directory(saved(), "found-");
    for (const auto& each : found)
        duplicate(each, to / each.lexically_relative(directory_), hard_links::where_possible);
    context_.terminal << fmt::format(
        "Files that appeared in the data directory meanwhile are in {}.\n", to.c_str());
}

void directory_change::remove_non_data_files() const
{
    for (const auto& each : non_data_files(context_)) fs::remove_all(directory_ / each);
}

void directory_change::release(bool disables_streaming)
{
    restore_links(context_, saved());
    set_condition(data_condition::intact);
    remove_non_data_files();
    for (const auto& each : entries_of(saved() / "files"))
        duplicate(each, directory_ / each.filename(), hard_links::where_possible);
    configure_standby(context_);
    if (disables_streaming)
        write_settings(context_.server,
                       {{"primary_conninfo", format_sealed(context_.standby.conninfo)}});
    replace_file(directory_ / "PG_VERSION", fmt::format("{}\n", journal_.major));
    for (const auto* const name : {"settings", "files", "links", "recovery"})
        fs::remove_all(saved() / name);
    if (wal_directory{saved(), context_.local.control}.segments().empty()) {
        for (const auto* const name : {"global", "pg_wal"}) fs::remove_all(saved() / name);
    } else {
        context_.terminal << fmt::format("The diverged WAL is in {}/pg_wal.\n", journal_.saved);
    }
    if (fs::exists(saved() / "unknown"))
        context_.terminal << fmt::format("The unknown files are in {}/unknown.\n", journal_.saved);
    if (fs::is_empty(saved())) fs::remove(saved());
}

}  // namespace pgtorii::admin::rejoin
