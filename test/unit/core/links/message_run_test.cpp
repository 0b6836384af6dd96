#include "core/links/message_run.hpp"

#include <catch2/catch.hpp>

using pgtorii::core::message_run;

TEST_CASE("Messages of one kind in a row are one run")
{
    message_run run;
    CHECK_FALSE(run.try_extend('T'));
    CHECK(run.repeat_count() == 0);
    run.begin('T');
    CHECK_FALSE(run.try_extend('D'));
    run.begin('D');
    CHECK(run.try_extend('D'));
    CHECK(run.try_extend('D'));
    CHECK_FALSE(run.try_extend('C'));
    CHECK(run.type() == 'D');
    CHECK(run.repeat_count() == 2);
    run.begin('C');
    CHECK(run.repeat_count() == 0);
}
