#include "core/commit/commit_tracker.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <random>
#include <vector>

using namespace pgtorii;
using core::commit_outcome;
using core::commit_tracker;
using routing::statement_kind;

namespace {

/// Sends random extended requests to a model of a server, and checks after each message what the
/// client would be told if the connection were lost there.
class commit_simulation {
public:
    explicit commit_simulation(unsigned seed) : random_(seed) {}

    void request()
    {
        if (!is_in_block_) tracker_.begin_transaction(true);
        tracker_.begin_request();
        committed_.clear();
        for (auto count = random_() % 4; count > 0; --count) {
            statement();
            check_loss_outcome(true);
        }
        report_xid_if_asked(tracker_.before_sync(!is_in_block_ && xid_ != 0));
        if (!is_in_block_) end(true);
        check_loss_outcome(false);
    }

    int resolved_count = 0;

private:
    void statement()
    {
        using enum statement_kind;
        constexpr std::array kinds{select, insert, insert,   update,  begin,
                                   commit, commit, rollback, unparsed};
        routing::statement_facts facts;
        facts.kind = kinds.at(random_() % kinds.size());
        if (facts.kind == commit)
            report_xid_if_asked(tracker_.before_commit());
        else
            tracker_.note_statement(facts);
        // In this model an UPDATE finds no row, so it gets no XID. The unparsed text commits,
        // begins again and writes.
        auto found = routing::statement_effects::harmless();
        found.only_reads = !routing::writes_rows(facts);
        tracker_.note_effects(facts.kind == unparsed ? routing::statement_effects{} : found);
        if (facts.kind == commit || facts.kind == rollback || facts.kind == unparsed)
            end(facts.kind != rollback);
        is_in_block_ |= facts.kind == begin || facts.kind == unparsed;
        if (xid_ == 0 && (facts.kind == insert || facts.kind == unparsed)) xid_ = ++last_xid_;
    }
    void report_xid_if_asked(commit_tracker::step step)
    {
        if (step == commit_tracker::step::none) return;
        check_loss_outcome(false);
        tracker_.on_mark(core::commit_mark{.xid = xid_});
    }
    void end(bool commits)
    {
        if (commits && xid_ != 0) committed_.push_back(xid_);
        xid_ = 0;
        is_in_block_ = false;
    }
    void check_loss_outcome(bool lacks_sync)
    {
        const auto found = tracker_.judge_loss(lacks_sync);
        if (!found) {
            REQUIRE(committed_ == std::vector{tracker_.mark().xid});
            REQUIRE_FALSE(is_in_block_);
            ++resolved_count;
        } else if (found->outcome != commit_outcome::unknown) {
            REQUIRE(found->outcome == commit_outcome::rolled_back);
            REQUIRE(committed_.empty());
        }
    }

    std::mt19937 random_;
    commit_tracker tracker_;
    std::vector<std::uint64_t> committed_;  // the XIDs that the current request committed
    std::uint64_t xid_ = 0;
    std::uint64_t last_xid_ = 0;
    bool is_in_block_ = false;
};

}  // namespace

TEST_CASE("A lost request is resolved only by the ID of the one transaction that it commits")
{
    int resolved_count = 0;
    for (unsigned seed = 0; seed < 5000; ++seed) {
        CAPTURE(seed);
        commit_simulation play{seed};
        for (int i = 0; i < 10; ++i) play.request();
        resolved_count += play.resolved_count;
    }
    CHECK(resolved_count > 5000);
}
