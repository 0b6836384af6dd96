#include "core/session/request/held_replies.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

TEST_CASE("Errors caused by recovery are distinguished from others with the same SQLSTATE")
{
    for (const auto* const sqlstate : {"40001", "40P01", "57P04"})
        CHECK(classify_standby_error(sqlstate) == standby_error::conflict);
    CHECK(classify_standby_error("0A000", "get_relation_info") == standby_error::refusal);
    CHECK(classify_standby_error("0A000", "RevalidateCachedQuery") == standby_error::none);
    CHECK(classify_standby_error("55000", "pg_current_wal_flush_lsn") == standby_error::refusal);
    CHECK(classify_standby_error("55000", "currval_oid") == standby_error::none);
    CHECK(classify_standby_error("57P01", "ProcessInterrupts") == standby_error::none);
}

}  // namespace pgtorii::core
