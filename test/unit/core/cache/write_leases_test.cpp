#include "core/cache/write_leases.hpp"

#include <catch2/catch.hpp>

#include <cstdint>
#include <sstream>
#include <string>
#include <vector>

namespace {

using pgtorii::core::item_name;
using pgtorii::core::write_leases;

/// Two writers and a reader with one memcached, in the generation "g".
struct sharing_members {
    const std::string first_name = std::string(write_leases::name_bytes, 'a');
    write_leases first{first_name};
    write_leases second{std::string(write_leases::name_bytes, 'b')};
    write_leases reader{std::string(write_leases::name_bytes, 'c')};
    pgtorii::core::memcached_answer::values items;

    void run(const std::string& commands)
    {
        std::istringstream lines{commands};
        for (std::string line; std::getline(lines, line);) {
            std::string verb;
            std::string name;
            std::uint64_t by = 0;
            std::istringstream{line} >> verb >> name >> by;
            if (verb == "incr" || verb == "decr") {
                const auto count = std::stoull(items.at(name));
                items[name] = std::to_string(verb == "incr" ? count + by : count - by);
                continue;
            }
            std::getline(lines, line);
            line.pop_back();
            if (verb == "set") items[name] = line;
            if (verb == "add") items.emplace(name, line);
            if (verb == "append") items.at(name) += line;
        }
    }
    void begin(write_leases& member, const std::string& write, std::vector<std::string> tables)
    {
        member.begin(write, std::move(tables));
        run(member.tell("g"));
    }
    void end(write_leases& member, const std::string& write)
    {
        member.end(write);
        run(member.tell("g"));
    }
    void let_first_lapse() { items.erase(item_name("g", 'l', first_name)); }
    write_leases::verdict judge(const std::string& table, const std::string& generation = "g")
    {
        reader.note_members(generation, items);
        reader.follow_members();
        return reader.judge(generation, table, items);
    }
};

}  // namespace

TEST_CASE("A table is written until the last write of a living member has ended")
{
    sharing_members it;
    it.begin(it.first, "1", {"t"});
    it.begin(it.second, "1", {"t"});
    it.begin(it.second, "2", {"t", "u"});
    it.end(it.second, "1");
    it.end(it.second, "never begun");
    CHECK(it.judge("t").is_written);
    CHECK_FALSE(it.judge("v").is_written);

    SECTION("all end their writes")
    {
        it.end(it.second, "2");
        CHECK(it.judge("t").is_written);
        it.end(it.first, "1");
        CHECK_FALSE(it.judge("t").is_written);
        CHECK(it.items.at(item_name("g", 'w', "t")) == "0");
    }
    SECTION("one dies, and its name marks the results from then on")
    {
        it.let_first_lapse();
        CHECK(it.judge("t").is_written);
        it.end(it.second, "2");
        CHECK_FALSE(it.judge("t").is_written);
        CHECK(it.judge("t").lapsed == it.first_name);
        CHECK(it.judge("u").lapsed.empty());
        it.run(it.first.tell("g"));  // it was only slow
        CHECK(it.judge("t").is_written);
    }
    SECTION("a new generation is told of them")
    {
        it.run(it.second.tell("h"));
        CHECK(it.judge("u", "h").is_written);
    }
}

TEST_CASE("The share of a dead member hides no other write")
{
    sharing_members it;
    it.begin(it.first, "1", {"t"});
    it.let_first_lapse();
    REQUIRE_FALSE(it.judge("t").is_written);

    SECTION("of a release without leases")
    {
        it.run(pgtorii::core::count_command(item_name("g", 'w', "t"), true));
        CHECK(it.judge("t").is_written);
    }
    SECTION("of a member that the reader does not know yet")
    {
        it.begin(it.second, "1", {"t"});
        CHECK(it.reader.judge("g", "t", it.items).is_written);
    }
    SECTION("of more tables than a lease names")
    {
        std::vector<std::string> tables(write_leases::named_count_max + 1, "t");
        for (std::size_t i = 1; i < tables.size(); ++i) tables[i] = std::to_string(i);
        it.begin(it.second, "1", tables);
        CHECK(it.judge("t").is_written);
    }
    SECTION("behind a list of members that makes no sense")
    {
        it.items[item_name("g", 'm', {})] = "x\r\nflush_all\r\n  ";
        CHECK(it.judge("t").is_written);
        CHECK(it.reader.items("g").find('\n') == std::string::npos);
    }
}
