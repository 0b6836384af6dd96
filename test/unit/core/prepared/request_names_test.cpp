#include "core/prepared/request_names.hpp"

#include <catch2/catch.hpp>

#include <map>
#include <memory>
#include <random>
#include <string>

using pgtorii::core::prepared_ptr;
using pgtorii::core::prepared_statement;
using pgtorii::core::prepared_statements;
using pgtorii::core::request_names;

namespace {

prepared_ptr statement(std::uint64_t id, const std::string& name)
{
    auto made = std::make_shared<prepared_statement>();
    made->id = id;
    made->name = name;
    return made;
}

std::uint64_t id_of(const prepared_ptr& found)
{
    return found ? found->id : 0;
}

const std::string all_names[] = {"", "a", "b", "c"};

std::map<std::string, std::uint64_t> statement_ids_by_name(const request_names& names,
                                                           const prepared_statements& accepted)
{
    std::map<std::string, std::uint64_t> found;
    for (const auto& name : all_names) found[name] = id_of(names.find(name, accepted));
    return found;
}

}  // namespace

TEST_CASE(
    "A request's own Parse and Close messages override the statements that servers have accepted")
{
    prepared_statements accepted;
    accepted.add(statement(1, "a"));
    request_names names;
    CHECK(id_of(names.find("a", accepted)) == 1);
    names.close("a");
    CHECK(id_of(names.find("a", accepted)) == 0);
    names.make(statement(2, "a"));
    CHECK(id_of(names.find("a", accepted)) == 2);
    CHECK(names.all(accepted).size() == 1);
    names.clear();
    CHECK(id_of(names.find("a", accepted)) == 1);
}

TEST_CASE("Rewinding a part of a request restores every statement name")
{
    for (unsigned seed = 1; seed <= 500; ++seed) {
        INFO("seed " << seed);
        std::mt19937 random{seed};
        prepared_statements accepted;
        accepted.add(statement(1, "a"));
        accepted.add(statement(2, "b"));
        request_names names;
        std::uint64_t next_id = 3;
        const auto change = [&] {
            const auto& name = all_names[random() % std::size(all_names)];
            names.keep(name);
            if (random() % 2 == 0)
                names.make(statement(next_id++, name));
            else
                names.close(name);
        };
        for (int segment = 0; segment < 5; ++segment) {
            names.begin_segment();
            const auto before = statement_ids_by_name(names, accepted);
            for (unsigned i = random() % 6; i > 0; --i) change();
            if (random() % 2 == 0) continue;
            names.rewind();
            REQUIRE(statement_ids_by_name(names, accepted) == before);
        }
    }
}
