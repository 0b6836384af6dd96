#include "core/cache/write_leases.hpp"

#include <catch2/catch.hpp>

#include <cstdint>
#include <sstream>
#include <string>
#include <vector>

namespace {

using pgtorii::core::item_name;
using pgtorii::core::write_leases;

/// Three pgtorii processes, two writers and a reader, that share a simulated memcached. "g" is the
/// cache generation, a part of every item's name.
struct shared_cache_fixture {
    const std::string first_name = std::string(write_leases::name_bytes, 'a');
    write_leases first{first_name};
    write_leases second{std::string(write_leases::name_bytes, 'b')};
    write_leases reader{std::string(write_leases::name_bytes, 'c')};
    pgtorii::core::memcached_response::values items;

    void run(const std::string& commands)
    {
        std::istringstream lines{commands};
        for (std::string line; std::getline(lines, line);) {
            std::string command;
            std::string name;
            std::uint64_t by = 0;
            std::istringstream{line} >> command >> name >> by;
            if (command == "incr" || command == "decr") {
                const auto count = std::stoull(items.at(name));
                items[name] = std::to_string(command == "incr" ? count + by : count - by);
                continue;
            }
            std::getline(lines, line);
            line.pop_back();
            if (command == "set") items[name] = line;
            if (command == "add") items.emplace(name, line);
            if (command == "append") items.at(name) += line;
        }
    }
    void begin(write_leases& member, const std::string& write, std::vector<std::string> tables)
    {
        member.begin(write, std::move(tables));
        run(member.renew("g"));
    }
    void end(write_leases& member, const std::string& write)
    {
        member.end(write);
        run(member.renew("g"));
    }
    void expire_first_lease() { items.erase(item_name("g", 'l', first_name)); }
    write_leases::write_status judge(const std::string& table, const std::string& generation = "g")
    {
        reader.note_process_list(generation, items);
        reader.adopt_process_list();
        return reader.judge(generation, table, items);
    }
};

}  // namespace

TEST_CASE("A table counts as being written until the last write of a live process has ended")
{
    shared_cache_fixture fixture;
    fixture.begin(fixture.first, "1", {"t"});
    fixture.begin(fixture.second, "1", {"t"});
    fixture.begin(fixture.second, "2", {"t", "u"});
    fixture.end(fixture.second, "1");
    fixture.end(fixture.second, "never begun");
    CHECK(fixture.judge("t").is_written);
    CHECK_FALSE(fixture.judge("v").is_written);

    SECTION("all end their writes")
    {
        fixture.end(fixture.second, "2");
        CHECK(fixture.judge("t").is_written);
        fixture.end(fixture.first, "1");
        CHECK_FALSE(fixture.judge("t").is_written);
        CHECK(fixture.items.at(item_name("g", 'w', "t")) == "0");
    }
    SECTION("one writer's lease expires, and its name marks later results")
    {
        fixture.expire_first_lease();
        CHECK(fixture.judge("t").is_written);
        fixture.end(fixture.second, "2");
        CHECK_FALSE(fixture.judge("t").is_written);
        CHECK(fixture.judge("t").expired_processes == fixture.first_name);
        CHECK(fixture.judge("u").expired_processes.empty());
        fixture.run(fixture.first.renew("g"));  // the writer was only slow
        CHECK(fixture.judge("t").is_written);
    }
    SECTION("open writes are announced again in a new generation")
    {
        fixture.run(fixture.second.renew("h"));
        CHECK(fixture.judge("u", "h").is_written);
    }
}

TEST_CASE("The unfinished write of a dead process hides no other write")
{
    shared_cache_fixture fixture;
    fixture.begin(fixture.first, "1", {"t"});
    fixture.expire_first_lease();
    REQUIRE_FALSE(fixture.judge("t").is_written);

    SECTION("a write by a release without leases")
    {
        fixture.run(pgtorii::core::count_command(item_name("g", 'w', "t"), true));
        CHECK(fixture.judge("t").is_written);
    }
    SECTION("a write by a process that the reader does not know yet")
    {
        fixture.begin(fixture.second, "1", {"t"});
        CHECK(fixture.reader.judge("g", "t", fixture.items).is_written);
    }
    SECTION("a write to more tables than a lease can list")
    {
        std::vector<std::string> tables(write_leases::lease_table_count_max + 1, "t");
        for (std::size_t i = 1; i < tables.size(); ++i) tables[i] = std::to_string(i);
        fixture.begin(fixture.second, "1", tables);
        CHECK(fixture.judge("t").is_written);
    }
    SECTION("any write while the list of processes is corrupt")
    {
        fixture.items[item_name("g", 'm', {})] = "x\r\nflush_all\r\n  ";
        CHECK(fixture.judge("t").is_written);
        CHECK(fixture.reader.items("g").find('\n') == std::string::npos);
    }
}
