#include "core/settings/session_settings.hpp"

#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

#include <memory>

namespace {

using pgtorii::core::session_settings;
using pgtorii::routing::setting_change;
using pgtorii::routing::statement_facts;
using pgtorii::routing::statement_kind;
using texts = std::vector<std::string>;

statement_facts setting(setting_change change, std::string name = {})
{
    statement_facts facts;
    facts.kind =
        change == setting_change::discard_all ? statement_kind::discard : statement_kind::set;
    facts.change = change;
    facts.name = std::move(name);
    return facts;
}

}  // namespace

TEST_CASE("A setting counts once its transaction has committed")
{
    session_settings record;
    record.completed(setting(setting_change::set, "search_path"), "SET search_path TO a", true);
    CHECK(record.version() == 0);
    CHECK(record.has_uncommitted());
    SECTION("committed")
    {
        record.committed();
        CHECK(record.statements_after(0) == texts{"SET search_path TO a"});
        CHECK_FALSE(record.has_uncommitted());
    }
    SECTION("rolled back")
    {
        record.rolled_back();
        record.committed();
        CHECK(record.version() == 0);
        CHECK(record.statements_after(0).empty());
    }
}

TEST_CASE("A link gets what it lacks, in the order in which it was set")
{
    session_settings record;
    record.completed(setting(setting_change::set, "b"), "SET b = 1", false);
    const auto between = record.version();
    record.completed(setting(setting_change::set, "a"), "SET a = 1", false);
    record.completed(setting(setting_change::set, "b"), "SET b = 2", false);
    CHECK(record.statements_after(0) == texts{"SET a = 1", "SET b = 2"});
    CHECK(record.statements_after(between) == texts{"SET a = 1", "SET b = 2"});
    CHECK(record.statements_after(record.version()).empty());
}

TEST_CASE("RESET ALL forgets all settings but the role")
{
    session_settings record;
    record.completed(setting(setting_change::set, "role"), "SET ROLE r", false);
    record.completed(setting(setting_change::set, "a"), "SET a = 1", false);
    record.completed(setting(setting_change::reset_all), "RESET ALL", false);
    CHECK(record.statements_after(0) == texts{"SET ROLE r", "RESET ALL"});
}

TEST_CASE("SET SESSION AUTHORIZATION resets the role")
{
    session_settings record;
    record.completed(setting(setting_change::set, "role"), "SET ROLE r", false);
    record.completed(setting(setting_change::set, "session_authorization"),
                     "SET SESSION AUTHORIZATION u", false);
    CHECK(record.statements_after(0) == texts{"SET SESSION AUTHORIZATION u"});
}

TEST_CASE("A link of another session is brought from its settings to this one's")
{
    const auto record_of = [](std::initializer_list<std::pair<const char*, const char*>> settings) {
        session_settings record;
        for (const auto& [name, sql] : settings)
            record.completed(setting(setting_change::set, name), sql, false);
        return record.link_settings();
    };
    const auto between = [](const auto& from, const auto& to) {
        return session_settings::statements_between(from, to);
    };
    const auto none = record_of({});
    const auto a = record_of({{"a", "SET a = 1"}});
    const auto ab = record_of({{"a", "SET a = 1"}, {"b", "SET b = 2"}});
    const auto ba = record_of({{"b", "SET b = 2"}, {"a", "SET a = 1"}});
    const auto role = record_of({{"a", "SET a = 1"}, {"role", "SET ROLE r"}});
    CHECK(none == nullptr);
    CHECK(between(none, none).empty());
    CHECK(between(ab, record_of({{"a", "SET a = 1"}, {"b", "SET b = 2"}})).empty());
    CHECK(between(none, ab) == texts{"SET a = 1", "SET b = 2"});
    CHECK(between(a, ab) == texts{"SET b = 2"});
    CHECK(between(ab, none) == texts{"RESET ALL"});
    CHECK(between(ab, a) == texts{"RESET \"b\""});
    CHECK(between(ab, ba).empty());
    CHECK(between(a, role) == texts{"SET ROLE r"});
    CHECK(between(role, ab) == texts{"RESET ROLE", "SET b = 2"});
    // The role may lack the privilege to reset the setting.
    CHECK(between(role, record_of({{"role", "SET ROLE r"}})) ==
          texts{"RESET SESSION AUTHORIZATION", "RESET ROLE", "RESET ALL", "SET ROLE r"});

    session_settings record;
    record.completed(setting(setting_change::set, "a"), "SET a = 1", false);
    record.completed(setting(setting_change::reset, "a"), "RESET a", false);
    CHECK(record.link_settings() == nullptr);
    record.completed(setting(setting_change::set, "b"), "SET b = 1", false);
    record.completed(setting(setting_change::set, "a"), "SET a = 2", false);
    record.completed(setting(setting_change::set, "b"), "SET b = 3", false);
    CHECK(between(none, record.link_settings()) == texts{"SET a = 2", "SET b = 3"});
    record.completed(setting(setting_change::discard_all), "DISCARD ALL", false);
    CHECK(record.link_settings() == nullptr);
}

TEST_CASE("A setting is made again where the client has made it")
{
    session_settings record;
    const auto run = [&record](std::string name, std::string sql,
                               setting_change how = setting_change::set) {
        record.completed(setting(how, std::move(name)), sql, true);
    };
    const auto way = [&record] {
        return session_settings::statements_between(nullptr, record.link_settings());
    };
    SECTION("a text search configuration under its search_path")
    {
        run("search_path", "SET search_path = tenant");
        run("default_text_search_config", "SET default_text_search_config = 'words'");
        record.committed();
        CHECK(record.is_in_order());
        run("search_path", "SET search_path = public");
        record.committed();
        CHECK_FALSE(record.is_in_order());
        CHECK(way() == texts{"SET search_path = tenant", "SET default_text_search_config = 'words'",
                             "SET search_path = public"});
        run("search_path", "RESET search_path", setting_change::reset);
        record.committed();
        CHECK(way().back() == "RESET search_path");
        run("default_text_search_config", "RESET default_text_search_config",
            setting_change::reset);
        record.committed();
        CHECK(way().empty());
    }
    SECTION("what only some may set, as them")
    {
        run("role", "SET ROLE boss");
        run("session_replication_role", "SET session_replication_role = replica");
        run("work_mem", "SET work_mem = 1");
        run("role", "RESET ROLE", setting_change::reset);
        record.committed();
        CHECK(way() == texts{"SET ROLE boss", "SET session_replication_role = replica",
                             "SET work_mem = 1", "RESET ROLE"});
        run("role", "SET ROLE weak");
        record.committed();
        CHECK(way() == texts{"SET ROLE boss", "SET session_replication_role = replica",
                             "SET work_mem = 1", "SET ROLE weak"});
    }
    SECTION("what everybody may set, wherever")
    {
        run("role", "SET ROLE boss");
        run("work_mem", "SET work_mem = 1");
        run("role", "RESET ROLE", setting_change::reset);
        record.committed();
        CHECK(record.is_in_order());
        CHECK(way() == texts{"SET work_mem = 1"});
    }
    SECTION("inside SET LOCAL, which is over")
    {
        run("search_path", "SET search_path = own");
        run("search_path", "set  local search_path = tenant", setting_change::set_local);
        run("role", "SET LOCAL ROLE boss", setting_change::set_local);
        run("default_text_search_config", "SET default_text_search_config = 'words'");
        record.committed();
        CHECK(way() == texts{"SET search_path = own", "SET ROLE boss", "SET search_path = tenant",
                             "SET default_text_search_config = 'words'", "RESET ROLE",
                             "SET search_path = own"});
    }
    SECTION("as another session user, whose end is the end of the role")
    {
        run("session_authorization", "SET SESSION AUTHORIZATION a");
        run("role", "SET ROLE b");
        run("own.setting", "SET own.setting = 1");
        run("session_authorization", "RESET SESSION AUTHORIZATION", setting_change::reset);
        record.committed();
        CHECK(way() == texts{"SET SESSION AUTHORIZATION a", "SET ROLE b", "SET own.setting = 1",
                             "RESET SESSION AUTHORIZATION", "DISCARD PLANS"});
    }
}

TEST_CASE("What no server makes again is given up, but not who the session is")
{
    session_settings record;
    const auto run = [&record](std::string name, std::string sql) {
        record.completed(setting(setting_change::set, std::move(name)), sql, true);
        record.committed();
    };
    const auto way = [&record] {
        return session_settings::statements_between(nullptr, record.link_settings());
    };
    run("work_mem", "SET work_mem = 1");
    run("role", "SET ROLE boss");
    run("own.user", "SET own.user = 1");
    SECTION("a setting")
    {
        const auto before = record.version();
        CHECK(record.give_up("SET own.user = 1") == texts{"own.user"});
        CHECK(way() == texts{"SET work_mem = 1", "SET ROLE boss"});
        CHECK(record.statements_after(before) == texts{"RESET \"own\".\"user\""});
    }
    SECTION("the way to a setting")
    {
        record.completed(setting(setting_change::reset, "role"), "RESET ROLE", false);
        CHECK(record.give_up("SET ROLE boss") == texts{"own.user"});
        CHECK(way() == texts{"SET work_mem = 1"});
    }
    SECTION("the role")
    {
        CHECK(record.give_up("SET ROLE boss").empty());
        CHECK(way() ==
              texts{"SET work_mem = 1", "SET ROLE boss", "SET own.user = 1", "DISCARD PLANS"});
        record.forget_identity();
        CHECK(record.give_up("SET ROLE boss") == texts{"own.user"});
        CHECK(way() == texts{"SET work_mem = 1"});
    }
}

TEST_CASE("A text is read by settings of its time")
{
    session_settings record;
    const auto start = record.text_settings_now();
    CHECK(start == nullptr);
    record.completed(setting(setting_change::set, "work_mem"), "SET work_mem = 1", false);
    CHECK(record.text_settings_now() == nullptr);
    record.completed(setting(setting_change::set, "timezone"), "SET TimeZone = a", true);
    const auto inside = record.text_settings_now();
    REQUIRE(inside);
    record.rolled_back();
    CHECK(record.text_settings_now() == nullptr);
    CHECK(session_settings::statements_between(inside, record.text_settings_now()) ==
          texts{"RESET timezone"});
    CHECK(session_settings::statements_between(record.text_settings_now(), inside) ==
          texts{"SET TimeZone = a"});
    CHECK(session_settings::statements_between(inside, inside).empty());
    constexpr auto until_its_end = session_settings::reach::transaction;
    CHECK(session_settings::statements_between(inside, start, until_its_end) ==
          texts{"SET LOCAL timezone TO DEFAULT"});
    for (const std::string_view sql :
         {"/* a */ set SESSION TimeZone = a", "SET local TimeZone = a", "SET TimeZone = a"}) {
        record.completed(setting(setting_change::set, "timezone"), sql, true);
        CHECK(session_settings::statements_between(start, record.text_settings_now(),
                                                   until_its_end) ==
              texts{"SET LOCAL TimeZone = a"});
        record.rolled_back();
    }
    record.completed(setting(setting_change::set, "search_path"), "SET search_path = p", true);
    CHECK(record.search_path_now() == "SET search_path = p");
    record.completed(setting(setting_change::reset_all), "RESET ALL", true);
    CHECK(record.search_path_now().empty());
}

TEST_CASE("DISCARD ALL begins the record anew, and older links need it too")
{
    session_settings record;
    record.completed(setting(setting_change::set, "a"), "SET a = 1", false);
    const auto before = record.version();
    record.completed(setting(setting_change::discard_all), "DISCARD ALL", false);
    record.completed(setting(setting_change::set, "b"), "SET b = 1", false);
    CHECK(record.statements_after(before) == texts{"DISCARD ALL", "SET b = 1"});
    CHECK(record.statements_after(record.version()).empty());
}

TEST_CASE("Every SET SESSION CHARACTERISTICS is kept, since each names only some")
{
    session_settings record;
    const std::string first =
        "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL REPEATABLE READ";
    const std::string second = "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY";
    record.completed(setting(setting_change::set, "session characteristics"), first, false);
    record.completed(setting(setting_change::set, "session characteristics"), second, false);
    record.committed();
    CHECK(record.statements_after(0) == texts{first, second});
}

TEST_CASE("SET LOCAL leaves no record")
{
    session_settings record;
    record.completed(setting(setting_change::set_local, "a"), "SET LOCAL a = 1", true);
    // Nor does what tells of this transaction only, whatever the word.
    const std::string writes = "SET transaction_read_only = off";
    record.completed(setting(setting_change::set, "transaction_read_only"), writes, true);
    CHECK(record.transaction_statements(0) == texts{"SET LOCAL a = 1", writes});
    record.committed();
    CHECK(record.version() == 0);
}

TEST_CASE("Settings follow their savepoints")
{
    session_settings record;
    const auto mark = [&record](statement_kind kind, std::string name) {
        statement_facts facts;
        facts.kind = kind;
        facts.name = std::move(name);
        record.completed(facts, {}, true);
    };
    const auto set = [&record](std::string name) {
        record.completed(setting(setting_change::set, name), "SET " + name, true);
    };
    mark(statement_kind::savepoint, "first");
    set("a");
    mark(statement_kind::savepoint, "s");
    set("b");
    mark(statement_kind::savepoint, "t");
    set("c");
    SECTION("ROLLBACK TO takes back what came after, and the savepoint stays")
    {
        mark(statement_kind::rollback_to_savepoint, "s");
        set("d");
        mark(statement_kind::rollback_to_savepoint, "s");
        record.committed();
        CHECK(record.statements_after(0) == texts{"SET a"});
    }
    SECTION("RELEASE keeps it, and forgets the savepoints inside")
    {
        mark(statement_kind::release_savepoint, "s");
        record.committed();
        CHECK(record.statements_after(0) == texts{"SET a", "SET b", "SET c"});
    }
    SECTION("the innermost of one name counts")
    {
        mark(statement_kind::savepoint, "s");
        set("d");
        mark(statement_kind::rollback_to_savepoint, "s");
        record.committed();
        CHECK(record.statements_after(0) == texts{"SET a", "SET b", "SET c"});
    }
    SECTION("one in front of all settings takes all of them back")
    {
        mark(statement_kind::rollback_to_savepoint, "first");
        set("d");
        record.committed();
        CHECK(record.statements_after(0) == texts{"SET d"});
    }
    SECTION("one that is set again and again is as many")
    {
        mark(statement_kind::savepoint, "u");
        mark(statement_kind::savepoint, "u");
        set("d");
        mark(statement_kind::release_savepoint, "u");
        mark(statement_kind::rollback_to_savepoint, "u");
        record.committed();
        CHECK(record.statements_after(0) == texts{"SET a", "SET b", "SET c"});
    }
}

TEST_CASE("A long transaction leaves its session as free as a short one")
{
    session_settings record;
    const auto mark = [&record](std::string name) {
        statement_facts facts;
        facts.kind = statement_kind::savepoint;
        facts.name = std::move(name);
        record.completed(facts, {}, true);
    };
    SECTION("the same setting and savepoint for each row")
    {
        for (int i = 0; i < 100'000; ++i) {
            record.completed(setting(setting_change::set_local, "a.b"), "SET LOCAL", true);
            record.completed(setting(setting_change::set, "work_mem"), "SET", true);
            if (i == 0) mark("s");
        }
        CHECK(record.is_certain());
        CHECK(record.transaction_statements(0).size() == 4);
        record.committed();
        CHECK(record.statements_after(0) == texts{"SET"});
    }
    SECTION("savepoints behind what ends with it")
    {
        record.completed(setting(setting_change::set_local, "a.b"), "SET LOCAL", true);
        for (int i = 0; i < 1000; ++i) mark("s" + std::to_string(i));
        CHECK_FALSE(record.is_certain());
        record.committed();
    }
    SECTION("too many that last, taken back")
    {
        for (int i = 0; i < 1000; ++i)
            record.completed(setting(setting_change::set, "x.a" + std::to_string(i)), "SET", true);
        CHECK_FALSE(record.is_certain());
        record.rolled_back();
    }
    CHECK(record.is_certain());
    SECTION("too many that last")
    {
        for (int i = 0; i < 1000; ++i)
            record.completed(setting(setting_change::set, "x.a" + std::to_string(i)), "SET", true);
        record.committed();
        CHECK_FALSE(record.is_certain());
    }
}

TEST_CASE("SET SESSION CHARACTERISTICS ends with a RESET of what it makes")
{
    session_settings record;
    const std::string reads = "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY";
    const std::string reset = "RESET default_transaction_read_only";
    record.completed(setting(setting_change::set, "session characteristics"), reads, false);
    record.completed(setting(setting_change::reset, "default_transaction_read_only"), reset, false);
    CHECK(session_settings::statements_between({}, record.link_settings()) == texts{reads, reset});
}

TEST_CASE("SET ... FROM CURRENT does not tell the value")
{
    session_settings record;
    const auto make = [&record](std::string_view text) {
        record.completed(pgtorii::routing::analyze(text, {})->first(), text, false);
    };
    make("SET search_path = current");
    CHECK(record.is_certain());
    make("SET search_path FROM CURRENT /* x */;");
    CHECK_FALSE(record.is_certain());
}

TEST_CASE("A link whose custom settings change forgets its plans")
{
    session_settings one;
    one.completed(setting(setting_change::set, "a.b"), "SET a.b = 1", false);
    session_settings other;
    other.completed(setting(setting_change::set, "a.b"), "SET a.b = 2", false);
    const auto between =
        session_settings::statements_between(one.link_settings(), other.link_settings());
    CHECK(between == texts{"SET a.b = 2", "DISCARD PLANS"});
    CHECK(session_settings::statements_between(one.link_settings(), {}) ==
          texts{"RESET ALL", "DISCARD PLANS"});
}

TEST_CASE("Too many settings, or too long ones, are not kept")
{
    session_settings record;
    SECTION("too many")
    {
        for (int i = 0; i < 600; ++i) {
            record.completed(setting(setting_change::set, "x.a" + std::to_string(i)), "SET", false);
        }
    }
    SECTION("too long")
    {
        record.completed(setting(setting_change::set, "a"), std::string(10'000, 'x'), false);
        CHECK(record.version() == 0);
    }
    CHECK_FALSE(record.is_certain());
}

TEST_CASE("The namespace of a session is what decides how names resolve")
{
    session_settings record;
    const auto space = std::make_shared<pgtorii::routing::catalog_namespace>();
    const auto set = [&record](std::string name, std::string text, bool in_transaction) {
        record.completed(setting(setting_change::set, std::move(name)), text, in_transaction);
    };
    set("search_path", "SET search_path TO a", false);
    set("role", "SET ROLE r", false);
    record.remember_namespace(space);
    set("work_mem", "SET work_mem TO 1", false);
    CHECK(record.known_namespace() == space);
    set("search_path", "SET search_path TO b", false);
    CHECK(record.known_namespace() == nullptr);
    const texts in_order{"SET ROLE r", "SET search_path TO b"};
    CHECK(record.namespace_statements() == in_order);
    CHECK(record.is_certain());
    SECTION("RESET ALL leaves the role")
    {
        record.remember_namespace(space);
        record.completed(setting(setting_change::reset_all), "RESET ALL", false);
        CHECK(record.namespace_statements() == texts{"SET ROLE r"});
        CHECK(record.known_namespace() == nullptr);
    }
    SECTION("DISCARD ALL leaves nothing")
    {
        record.completed(setting(setting_change::discard_all), "DISCARD ALL", false);
        CHECK(record.namespace_statements().empty());
    }
    SECTION("what a transaction has set counts until its end")
    {
        record.remember_namespace(space);
        set("work_mem", "SET work_mem TO 2", true);
        CHECK(record.known_namespace() == space);
        set("search_path", "SET search_path TO c", true);
        CHECK(record.known_namespace() == nullptr);
        CHECK(record.namespace_statements().back() == "SET search_path TO c");
        record.remember_namespace(space);
        record.rolled_back();
        CHECK(record.known_namespace() == nullptr);
        CHECK(record.namespace_statements() == in_order);
    }
    SECTION("a SET LOCAL counts to the end of its transaction")
    {
        record.completed(setting(setting_change::set_local, "role"), "SET LOCAL ROLE x", true);
        CHECK(record.namespace_statements().back() == "SET ROLE x");
        record.remember_namespace(space);
        record.committed();
        CHECK(record.known_namespace() == nullptr);
        CHECK(record.namespace_statements() == in_order);
    }
    SECTION("what a server has told takes the place of the record")
    {
        record.remember_namespace(space);
        record.observe_namespace({"observed"});
        CHECK(record.known_namespace() == nullptr);
        set("search_path", "SET search_path TO c", false);
        set("search_path", "SET search_path TO d", false);
        CHECK(record.namespace_statements() == texts{"observed", "SET search_path TO d"});
        record.observe_namespace({});
        CHECK(record.namespace_statements() == texts{"SET ROLE r", "SET search_path TO d"});
    }
    SECTION("a record that isn't certain has no namespace")
    {
        set("a", std::string(10'000, 'x'), false);
        CHECK_FALSE(record.is_certain());
    }
}

TEST_CASE("A setting is replayed under the encoding in which the server has read it")
{
    session_settings record;
    const auto run = [&record](std::string_view text) {
        record.completed(pgtorii::routing::analyze(text, {})->first(), text, false);
    };
    const auto replay = [&record] {
        return session_settings::statements_between(session_settings::link_settings_ptr{},
                                                    record.link_settings());
    };
    run("SET NAMES 'latin1'");
    run("SET jit = off");
    run("SET search_path = '\xc3\xa9'");
    CHECK(record.is_in_order());
    CHECK(replay() == texts{"SET NAMES 'latin1'", "SET jit = off", "SET search_path = '\xc3\xa9'"});

    run("SET NAMES 'utf8'");
    CHECK(record.is_certain());
    CHECK_FALSE(record.is_in_order());
    CHECK(replay() == texts{"SET jit = off", "SET NAMES 'latin1'", "SET search_path = '\xc3\xa9'",
                            "RESET client_encoding", "SET NAMES 'utf8'"});

    run("SET search_path = plain");
    CHECK(record.is_in_order());
    CHECK(replay() == texts{"SET jit = off", "SET NAMES 'utf8'", "SET search_path = plain"});
}
