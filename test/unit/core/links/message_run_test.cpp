#include "core/links/message_run.hpp"

#include <catch2/catch.hpp>

using pgtorii::core::message_run;

TEST_CASE("Messages of one kind in a row are one run")
{
    message_run run;
    CHECK_FALSE(run.takes('T'));
    CHECK(run.repeat_count() == 0);
    run.begin('T');
    CHECK_FALSE(run.takes('D'));
    run.begin('D');
    CHECK(run.takes('D'));
    CHECK(run.takes('D'));
    CHECK_FALSE(run.takes('C'));
    CHECK(run.type() == 'D');
    CHECK(run.repeat_count() == 2);
    run.begin('C');
    CHECK(run.repeat_count() == 0);
}
