#include "admin/rejoin/cluster_files.hpp"

#include "ha/view/number_text.hpp"

#include <algorithm>
#include <regex>

namespace pgtorii::admin::rejoin {
namespace {

constexpr const char* cluster_paths =
    R"((base/\d+|global)(/(\d+|t\d+_\d+)(_fsm|_vm|_init)?(\.\d+)?)?)"
    R"(|(base/\d+|global)/(PG_VERSION|pg_control|pg_filenode\.map(\.tmp)?|pg_internal\.init.*))"
    R"(|base(/pgsql_tmp(/pgsql_tmp.*)?)?|pg_tblspc(/\d+)?)"
    R"(|pg_wal(/archive_status(/.*\.(ready|done))?|/summaries(/.*\.summary)?)?)"
    R"(|pg_wal/([0-9A-F]{24}(\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history))"
    R"(|pg_wal/(xlogtemp\.\d+|RECOVERYXLOG|RECOVERYHISTORY))"
    R"(|pg_(commit_ts|notify|serial|snapshots|subtrans|twophase|xact)(/[-0-9A-F]+)?)"
    R"(|pg_multixact(/(members|offsets)(/[0-9A-F]+)?)?)"
    R"(|pg_logical(/replorigin_checkpoint.*|/mappings(/map-.*)?|/snapshots(/.*\.snap.*)?)?)"
    R"(|pg_replslot(/\w+(\.tmp)?(/state(\.tmp)?|/xid-.*)?)?)"
    R"(|pg_stat(_tmp)?(/.*\.(stat|tmp))?|pg_dynshmem(/mmap\.\d+)?)"
    R"(|PG_VERSION|postmaster\.pid|standby\.signal)"
    R"(|backup_manifest|(backup_label|tablespace_map)(\.old)?)"
    // The encryption keys of the extension pg_tde must match the data files.
    R"(|pg_tde)";

}  // namespace

bool is_cluster_path(const std::string& path, std::string_view version_directory)
{
    static const std::regex known{cluster_paths};
    static const std::regex in_tablespace{"pg_tblspc/[^/]+/([^/]+)(.*)"};
    std::smatch parts;
    if (!std::regex_match(path, parts, in_tablespace)) return std::regex_match(path, known);
    return parts.str(1) == version_directory && std::regex_match("base" + parts.str(2), known);
}

bool is_common_wal(std::string_view name, const timeline_history& common,
                   std::uint64_t segment_bytes)
{
    const auto id = ha::number_from<std::uint32_t>(name.substr(0, 8), 16);
    const auto file_timeline = std::ranges::find(common, id.value_or(0), &timeline::id);
    if (file_timeline == common.end()) return false;
    if (name == history_file_name(file_timeline->id)) return true;
    const auto segment = parse_segment_name(name.substr(0, name.find('.')), segment_bytes);
    if (!segment || segment->start >= file_timeline->end) return false;
    if (name.ends_with(".backup")) return true;
    if (name.ends_with(".partial")) return file_timeline->id != common.back().id;
    // Exclude the segment in which the timeline ends: its common part is also in the next
    // timeline's first segment.
    return file_timeline->end - segment->start >= segment_bytes;
}

}  // namespace pgtorii::admin::rejoin
