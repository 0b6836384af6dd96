// Plays generated scripts under generated parameters: once undisturbed in each framing, and then
// with faults at random steps. PGTORII_SEED is the first seed, and PGTORII_SCRIPTS their number.

#include "test/unit/core/session/script_fixture.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <initializer_list>
#include <random>
#include <string>
#include <utility>

namespace pgtorii::core::model {
namespace {

/// Prefers statements that can succeed where they stand, but the judge needs no valid script. Each
/// script draws on a few topics, so that their statements meet.
class script_generator {
public:
    explicit script_generator(unsigned seed) : random_(seed) {}

    script generate()
    {
        script made;
        const bool shares = one_in(2);
        made.parameters = shares ? "pool_mode = transaction\n" : "";
        if (shares && one_in(3)) made.parameters += "reset_query_list = 'ABORT'\n";
        for (const auto* const each :
             {"load_balance_driver_transactions = on\n", "load_balance_after_set_config = on\n",
              "resolve_commits = on\n", "memory_cache_enabled = on\n"}) {
            if (one_in(2)) made.parameters += each;
        }
        if (one_in(5)) made.parameters += "load_balance_mode = off\n";
        made.has_lag = one_in(3);
        if (made.has_lag) made.parameters += "causal_reads = global\n";
        if (made.has_lag && one_in(2)) made.parameters += "causal_reads_by_table = on\n";
        if (made.has_lag && one_in(2)) made.parameters += "causal_reads_timeout = 100ms\n";
        for (auto& each : topics_) each = static_cast<topic>(below(topic_count));
        made.has_predecessor = has(topic::sequences) || has(topic::prepared);
        if (one_in(3)) made.rounds = reading_transactions(3);
        for (int count = 8 + below(12); count > 0; --count) {
            // BEGIN takes modes only before the first query of a transaction.
            if (has(topic::snapshots) && !is_in_block_ && one_in(2)) {
                made.rounds.append_range(
                    std::array{round{request{"ROLLBACK"}}, round{request{begin_snapshot}}});
                is_in_block_ = true;
            }
            made.rounds.push_back(next_round());
        }
        made.may_lose_reads = has(topic::snapshots) || has_batch(made);
        return made;
    }

    int below(int limit) { return static_cast<int>(random_() % static_cast<unsigned>(limit)); }

private:
    enum class topic : std::uint8_t {
        settings,
        savepoints,
        chains,
        errors,
        pins,
        prepared,
        parameters,
        functions,
        sequences,
        tenants,
        temporary_tables,
        snapshots,
        count
    };
    static constexpr int topic_count = std::to_underlying(topic::count);

    bool has(topic what) const { return std::ranges::contains(topics_, what); }
    bool one_in(int count) { return below(count) == 0; }
    std::string any_of(std::initializer_list<std::string> texts)
    {
        return texts.begin()[below(static_cast<int>(texts.size()))];
    }

    round next_round()
    {
        const int kind = below(20);
        if (kind == 0) return {};
        round made{{next_statement()}};
        for (int count = kind < 6 ? 1 + below(3) : 0; count > 0; --count) {
            if (kind < 4) made.emplace_back();
            made.back().push_back(next_statement());
        }
        return made;
    }

    std::string next_statement()
    {
        const int kind = below(10);
        if (kind < 2) return select(1 + below(2));
        if (kind < 4) return insert(++last_row_);
        if (kind >= 7) return statement_about(topics_.at(static_cast<std::size_t>(below(2))));
        if (!is_in_block_ || kind == 6)
            return std::exchange(is_in_block_, !is_in_block_)
                       ? any_of({"COMMIT", "COMMIT", "ROLLBACK"})
                       : "BEGIN";
        return select(1);
    }

    std::string statement_about(topic what)
    {
        const std::string set = is_in_block_ && one_in(2) ? "SET LOCAL" : "SET";
        const auto savepoint = any_of({"a", "b"});
        switch (what) {
        case topic::settings:
            return any_of(
                {fmt::format("{} work_mem = '{}MB'", set, 1 + below(2)),
                 fmt::format("{} TimeZone = '{}'", set, any_of({"Asia/Tokyo", "Europe/Rome"})),
                 any_of({"RESET work_mem", "RESET ALL"})});
        case topic::savepoints:
            return any_of({"SAVEPOINT ", "SAVEPOINT ", "ROLLBACK TO ", "RELEASE "}) + savepoint;
        case topic::chains: return any_of({"COMMIT AND CHAIN", "ROLLBACK AND CHAIN"});
        case topic::errors: return any_of({"SELECT 1/0", insert(900 + ++last_row_)});
        case topic::pins:
            return any_of({"DECLARE c CURSOR WITH HOLD FOR SELECT 1", "CLOSE c",
                           "SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"});
        case topic::prepared:
            return any_of({"PREPARE p7 AS " + select(7), "EXECUTE p7", "EXECUTE p7",
                           any_of({"EXECUTE p7", "DEALLOCATE p7"})});
        case topic::parameters:
            return fmt::format("SELECT {}::int{} FROM t", 1 + below(2), any_of({"4", "8"}));
        case topic::functions:
            return any_of({fmt::format("SELECT writes({})", ++last_row_), "SELECT secretly_sets(1)",
                           "DO $$BEGIN SET work_mem = '3MB'; END$$"});
        case topic::sequences: return any_of({setval(1 + below(9)), currval, currval});
        case topic::tenants:
            return any_of(
                {fmt::format("{} app.tenant = '{}'", set, any_of({"a", "b"})),
                 fmt::format("SELECT set_config('app.tenant', '{}', {})", any_of({"a", "b"}),
                             is_in_block_ && !one_in(4)),
                 any_of({"RESET app.tenant", "SELECT set_config('work_mem', '4MB', false)"})});
        case topic::temporary_tables:
            return any_of({"CREATE TEMP TABLE scratch (i int)", "SELECT 8 FROM scratch",
                           any_of({"SELECT 8 FROM scratch", "DROP TABLE scratch"})});
        case topic::snapshots: return select(1 + below(2));
        case topic::count: break;
        }
        std::unreachable();
    }

    std::minstd_rand random_;
    std::array<topic, 2> topics_{};
    int last_row_ = 0;
    bool is_in_block_ = false;
};

unsigned number_from_environment(const char* name, unsigned usual)
{
    const char* const value = std::getenv(name);
    return value ? static_cast<unsigned>(std::stoul(value)) : usual;
}

}  // namespace

TEST_CASE("A generated session tells its client the truth, whatever fails")
{
    const auto first = number_from_environment("PGTORII_SEED", 1);
    const auto count = number_from_environment("PGTORII_SCRIPTS", test::rounds(300U));
    constexpr int framing_count = std::to_underlying(framing::count);
    constexpr int fault_count = static_cast<int>(fault::count);
    for (auto seed = first; seed < first + count; ++seed) {
        script_generator generator{seed * 2'654'435'761U};
        const auto played = generator.generate();
        for (int run = 0; run < framing_count + fault_count - 1; ++run) {
            const bool has_fault = run >= framing_count;
            const auto form =
                static_cast<framing>(has_fault ? generator.below(framing_count) : run);
            const auto what = has_fault ? static_cast<fault>(run - framing_count + 1) : fault::none;
            const int step = generator.below(3 * static_cast<int>(played.rounds.size()));
            CAPTURE(seed, played.parameters, played.has_lag, form, what, step);
            script_fixture fixture{played.parameters};
            check_script(fixture, played, form, what, step);
            if (!fixture.violations().empty()) break;
        }
    }
}

}  // namespace pgtorii::core::model
