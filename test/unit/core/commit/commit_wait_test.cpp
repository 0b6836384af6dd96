#include "core/commit/commit_wait.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

TEST_CASE("After a cancel request, only a reply that may report a commit is held")
{
    using enum commit_wait::action;
    commit_wait wait;
    wait.note(commit_wait::sign::cancel_sent);
    CHECK(wait.on({.type = 'C', .text = "INSERT 0 1"}) == pass);
    CHECK(wait.on({.type = 'Z', .text = "I", .answers_sync = true, .has_failed = true}) == pass);
    CHECK(wait.on({.type = 'Z', .text = "I", .answers_sync = true}) == hold);
    CHECK_FALSE(wait.has_later_replies());
}

TEST_CASE("A canceled statement explains a cancel request, but not the warning")
{
    using enum commit_wait::action;
    using sign = commit_wait::sign;
    for (const auto seen : {sign::slow, sign::cancel_sent, sign::warning}) {
        commit_wait wait;
        wait.note(seen);
        wait.note(sign::slow);
        CHECK(wait.on({.type = 'C', .text = "COMMIT"}) == hold);
        CHECK(wait.on({.type = 'E', .text = "57014"}) == (seen == sign::slow ? pass : hold));
        CHECK(wait.on({.type = 'Z', .text = "E", .has_failed = true}) ==
              (seen == sign::warning ? give_up : pass));
    }
}

TEST_CASE("A canceled statement is held if it may have gone on after a canceled commit")
{
    using enum commit_wait::action;
    using sign = commit_wait::sign;
    const auto seen = GENERATE(sign::slow, sign::cancel_sent, sign::warning);
    const bool is_procedure = GENERATE(false, true);
    commit_wait wait;
    wait.note(seen);
    CHECK(commit_wait{wait}.on({.type = 'E', .text = "22012", .ends_procedure = is_procedure}) ==
          pass);
    const auto expected =
        seen == sign::warning || (seen == sign::cancel_sent && is_procedure) ? hold : pass;
    CHECK(wait.on({.type = 'E', .text = "57014", .ends_procedure = is_procedure}) == expected);
    CHECK(wait.on({.type = 'Z', .text = "I", .has_failed = true}) == expected);
    CHECK_FALSE(wait.has_later_replies());
    if (expected == hold) CHECK(wait.needs_hidden_warning() == (seen != sign::warning));
}

}  // namespace pgtorii::core
