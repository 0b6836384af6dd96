#include "routing/sql/dollar_tags.hpp"

#include <catch2/catch.hpp>

TEST_CASE("A dollar quote is ambiguous only with one non-ASCII tag inside another")
{
    using pgtorii::routing::has_ambiguous_dollar_tag;
    for (const auto* const sql : {"SELECT $é$ $ü$ $é$", "$1, $aé$$$aü$ $aé$", "$é$ $ü$é$"})
        CHECK(has_ambiguous_dollar_tag(sql));
    for (const auto* const sql :
         {"", "$", "$é", "$é$$é$", "$é$ü$é$", "$$ $é$ $ü$ $$", "'$é$ $ü$ $é$'"})
        CHECK_FALSE(has_ambiguous_dollar_tag(sql));
}
