#include "admin/rejoin/wal_directory.hpp"

#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <cstring>

namespace pgtorii::admin::rejoin {

TEST_CASE("The WAL of a standby is judged by its page headers, and cut at the fork")
{
    const test::temporary_directory root;
    fs::create_directory(root / "pg_wal");
    control_data control{.state = server_state::in_recovery,
                         .timeline_id = 1,
                         .position = 0x140,
                         .segment_bytes = 0x100,
                         .page_bytes = 0x100};
    const wal_directory wal{root.path(), control};
    const auto write = [&](wal_segment file, std::uint64_t address) {
        std::string page(0x100, 'x');
        std::memcpy(page.data() + 8, &address, sizeof address);
        test::write_file(wal.file_of(file), page);
    };
    write({1, 0x100}, 0x100);
    write({1, 0x200}, 0x200);
    write({1, 0x300}, 0);  // a recycled segment, with a stale page address
    CHECK(wal.segments() == wal_segments{{1, 0x100}, {1, 0x200}});
    CHECK(wal.continues_past({1, 0x180}));
    CHECK(wal.continues_past({1, 0x200}));
    CHECK_FALSE(wal.continues_past({1, 0x300}));

    test::write_file(root / "pg_wal/00000002.history", "1\t0/180\tno target\n");
    write({2, 0x200}, 0x200);
    CHECK(wal.history() == timeline_history{{1}});
    write({2, 0x100}, 0x100);
    CHECK(wal.history() == timeline_history{{1, 0x180}, {2}});
    control.position = 0x188;
    CHECK(wal_directory{root.path(), control}.history() == timeline_history{{1}});

    wal.truncate({1, 0x180});
    CHECK(entries_of(root / "pg_wal") == std::vector{wal.file_of({1, 0x100})});
    CHECK(wal.read(1, 0x17F, 0x100) == "x" + std::string(0x80, '\0'));
    CHECK_FALSE(wal.continues_past({1, 0x180}));
}

}  // namespace pgtorii::admin::rejoin
