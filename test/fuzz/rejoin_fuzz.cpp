#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/file_formats.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/timelines.hpp"
#include "core/commit/commit_rule.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

/// Fuzzes the parsers of a server's WAL history, which pgtorii rejoin and resolve_commits use. The
/// first byte selects the parser.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    using namespace pgtorii;
    using namespace admin::rejoin;
    if (size == 0) return 0;
    const std::string_view text(reinterpret_cast<const char*>(data) + 1, size - 1);
    try {
        switch (data[0] % 8) {
        case 0: (void)parse_control_data(text); break;
        case 1: (void)parse_postmaster_opts(text); break;
        case 2: (void)parse_journal(text); break;
        case 3: (void)find_fork(parse_history(text, 9), {{.id = 1}}); break;
        case 4:
            (void)parse_segment_name(text, 16U << 20U);
            (void)is_common_wal(text, {{.id = 1}}, 16U << 20U);
            break;
        case 5: (void)with_settings(text, {{"port", "1"}}); break;
        case 6: (void)core::commit_mark::read(std::as_bytes(std::span{text})); break;
        default: (void)core::primary_run::read(text);
        }
    } catch (const failure&) {
        return 0;
    }
    return 0;
}
