#include "core/session/read/read.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture, "A Query is read only when all of it has arrived")
{
    const auto whole = query(a_read);
    CHECK(read(messages{}.raw(whole.bytes().first(8))).type == request_framing::kind::none);
    CHECK(read(messages{}.raw(whole.bytes().subspan(8))).type == request_framing::kind::query);
    CHECK(request.bytes == whole.size());
}

TEST_CASE_METHOD(stage_fixture, "Only the first pipelined request is read, up to its Sync")
{
    const auto first = parse_bind_execute(a_read).sync();
    CHECK(read(messages{first}.query(a_write)).type == request_framing::kind::extended);
    CHECK(request.bytes == first.size());
    CHECK(request.has_end);
}

TEST_CASE_METHOD(stage_fixture, "A message of an unknown type is a protocol violation")
{
    CHECK(read(messages{}.head('?', 4)).type == request_framing::kind::broken);
    CHECK(client.received() == "E(08P01)");
}

TEST_CASE_METHOD(
    stage_fixture,
    "After a lost connection the rest of an extended request is skipped up to its Sync")
{
    relay(parse_bind_execute(a_write).flush());
    disconnect(primary);
    REQUIRE(run(end_request()) == request_outcome::connection_lost);
    CHECK(client.received() == "E(08007)");
    CHECK(read(parse_bind_execute(a_write).sync().query(a_read)).type ==
          request_framing::kind::query);
    CHECK(client.received() == "Z(I)");
}

}  // namespace pgtorii::core::stage_test
