#include "admin/rejoin/link_isolation.hpp"

#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/inventory.hpp"

#include <fmt/format.h>

namespace pgtorii::admin::rejoin {
namespace {

std::string subdirectory_for(const action_context& context, const fs::path& link)
{
    return fmt::format("{}.{}.{}", temporary_prefix, context.server.major(),
                       link.filename().string());
}

void move_cluster_files(const action_context& context, const fs::path& alias, const fs::path& from,
                        const fs::path& to)
{
    for (const auto& each : entries_of(from)) {
        if (is_cluster_path(alias / each.filename(), context.primary.version_directory))
            fs::rename(each, to / each.filename());
    }
    flush_path(to);
    flush_path(from);
}

}  // namespace

void isolate_links(const action_context& context, const fs::path& saved)
{
    for (const auto& alias : external_directories(context)) {
        const auto link = context.server.directory() / alias;
        const auto subdirectory = subdirectory_for(context, link);
        create_directory_durably(saved / "links");
        fs::copy_symlink(link, saved / "links" / link.filename());
        flush_path(saved / "links");
        create_directory_durably(link / subdirectory);
        move_cluster_files(context, alias, link, link / subdirectory);
        replace_link(link, fs::read_symlink(link) / subdirectory);
    }
}

void restore_links(const action_context& context, const fs::path& saved)
{
    for (const auto& record : entries_of(saved / "links")) {
        const auto name = record.filename();
        const auto alias = name == "pg_wal" ? name : "pg_tblspc" / name;
        const auto link = context.server.directory() / alias;
        const auto location = link.parent_path() / fs::read_symlink(record);
        const auto isolated = location / subdirectory_for(context, link);
        flush_path(location);  // throws if the location is missing, which keeps the saved link
        // pg_rewind removes the link of a tablespace that the primary does not have.
        if (fs::is_symlink(link)) replace_link(link, fs::read_symlink(record));
        if (fs::exists(isolated)) move_cluster_files(context, alias, isolated, location);
        fs::remove_all(isolated);
        fs::remove(record);
    }
}

}  // namespace pgtorii::admin::rejoin
