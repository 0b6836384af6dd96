#include "routing/sql/fact_cache.hpp"
#include "test/unit/routing/sql/checked_cache.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <fstream>
#include <random>
#include <string>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::routing;

namespace {

const text_rules plain;

const std::vector<std::string> seeds{
    "SELECT abalance FROM pgbench_accounts WHERE aid = 12345;",
    "UPDATE t SET a = a + -5, b = 'it''s' WHERE c = 1.5e3 AND d IN (1, 2, 3)",
    "INSERT INTO t (a, b) VALUES (1, 'x'), (2, 'y') RETURNING a",
    "SELECT t1.a, \"T 2\".b FROM t1 JOIN \"T 2\" ON t1.a=\"T 2\".b WHERE f('x', 2) > $1 LIMIT 10 "
    "OFFSET 20",
    "DELETE FROM t WHERE a BETWEEN 1 AND 99999999999 OR b LIKE 'a%'",
    "SELECT a::numeric(10,2), b::varchar(20), INTERVAL '1 day', DATE '2020-01-01', c[1], int '5' "
    "FROM t",
    "SELECT x::float(24), random() FROM t WHERE a = E'a\\'b' AND b = $$c$$ /* c */ -- d",
    "SELECT nextval('s'), 't'::regclass, setval('s', 1)",
    "SELECT 1; SELECT 2",
    "SELECT 'a'\n'b', 'c' 'd', 1.5, .5, 1., 0x1F, 1_000, 123abc, 2147483647, 2147483648, "
    "0000000001",
    "WITH x AS (SELECT 1) SELECT * FROM x, pg_class WHERE 'ä' = 'b' FOR UPDATE",
    "MERGE INTO t USING u ON t.a = u.a WHEN MATCHED AND t.b > 5 THEN UPDATE SET c = 'x'",
    "SELECT CASE a WHEN 1 THEN 'one' ELSE 'many' END, array[1,2,3], row(1,'x') FROM t ORDER BY 1, "
    "2",
    "VALUES (1, 'a'), (2, 'b')",
    "SELECT 1 INTO x",
    "/* 'a' 1 */ SELECT 2-/*3*/4 FROM t -- 5 'b'\n WHERE a IN (6, -7, 'c', $8) LIMIT $9",
    "SELECT 1 WHERE a IN ($1::uuid, $2::uuid) AND b in('x'::mood,'y'::mood) AND c IN (3, d)",
    "BEGIN /* 1 'a' /* 2 */ 3 */ -- 4",
    "SET a = 'b' /* 1 'c' */; /* 2 */ SELECT 3",
    "CALL p(1, 'x', s.f(2), 3::mood)",
    "DO 'BEGIN NULL; END'",
    "SELECT current_setting('a.b'), current_setting('in_hot_standby'), 'transaction_read_only'",
    "SELECT B'101', X'1F', N'x', U&'x', U&\"y\" FROM t",
    "SET x = 'y'",
    "SELECT int[3] '{1}', a <@ b, c->>'k', d #>> '{a,b}', e ? 'f', - 1, -1, +1, - -1 FROM t",
    "SELECT $q$a;b$q$, $$c$$, $1, $q1$ $q$ $q1$ FROM t /* a /* b */ c */ WHERE d = 'e' -- f",
    "SELECT U&'d\\0061t' UESCAPE '!', U&\"d!0061t\" UESCAPE '!', E'\\x41\\'', e'' FROM u",
    "SELECT a @+@ 1, 'sad'::mood, f(2), s.g('x') FROM s.t WHERE a OPERATOR(s.+) 3 > 4",
    "WITH x AS (SELECT 1), y AS (SELECT * FROM x WHERE a = 'b') SELECT * FROM y, z LIMIT 5",
    "PREPARE p AS SELECT * FROM t WHERE a = $1 AND b = 'c' AND d = 5",
    "EXPLAIN (ROUTE) SELECT * FROM t WHERE a = 1 AND b = 'c'",
    "INSERT INTO t VALUES (1, NULL, 'a'::d, now()), (-2, true, E'\\\\', DEFAULT) RETURNING 3",
    "SELECT ARRAY[1, f(2), ARRAY['a']], a NOT IN ((SELECT 1, x, 2 FROM y, x)), (a, b) IN ((1, 2))",
    "BEGIN; UPDATE t SET a = 1 WHERE b = 'x;';; SET LOCAL c = 2; CALL p('a'); COMMIT -- 3",
    "DO $b$BEGIN FOR i IN 1..20 LOOP EXECUTE 'SELECT f1(3)'; PERFORM 4::float(5), t6.a; END LOOP; "
    "END$b$",
    "DO $$BEGIN UPDATE t1 SET a = 2 WHERE b IN (3, 4); EXECUTE format('DELETE FROM %1$I', 5); "
    "END$$",
    "SAVEPOINT s1_x2",
    "ROLLBACK TO SAVEPOINT \"S1 x2\";",
    "EXECUTE p(1, 'a'); FETCH 5 FROM c; NOTIFY n, 'b'; DECLARE d CURSOR FOR SELECT 6",
    "SELECT interval(3) '1 second', timestamp(0) 'now', time(3) '1:00', bit(3) '101', char(5) 'x'",
};

const std::vector<std::string> pieces{
    "'",
    "''",
    "\"",
    "\\",
    "$",
    "$$",
    "$1",
    "$t$",
    "--",
    "/*",
    "*/",
    "-",
    "+",
    ".",
    "..",
    "e",
    "E",
    "1",
    "0",
    "9",
    "1.5",
    "1e5",
    "12345678901",
    "0000000001",
    "2147483647",
    "2147483648",
    ";",
    ",",
    "(",
    ")",
    "[",
    "]",
    " ",
    "\n",
    "\t",
    "\r",
    "\f",
    "\v",
    "\x01",
    "\x02",
    "\x7F",
    "\xC3\xA4",
    "\xE4",
    "\xFF",
    "x",
    "E'",
    "B'",
    "X'",
    "U&'",
    "N'",
    "u&\"",
    "float",
    "float(54)",
    "::float(0)",
    " FLOAT ( 25 ) ",
    "'a'",
    "'b'",
    "1a",
    "a1",
    "_",
    "::",
    ":=",
    "|",
    "?",
    "@-",
    "~",
    "nextval('a')",
    "set_config('a','b',true)",
    "regclass '",
    "::regclass",
    "AND",
    " UNION SELECT 1",
    " FOR UPDATE",
    "UESCAPE '!'",
    " '",
    "' ",
    "0x",
    "1_0",
    "\"\"",
    "=-",
};

/// Small changes at random places, most of them to literals.
std::string mutate(std::string text, std::mt19937& random)
{
    const auto upto = [&random](std::size_t limit) { return random() % limit; };
    for (std::size_t changes = upto(4) + 1; changes > 0; --changes) {
        const auto where = text.empty() ? 0 : upto(text.size() + 1);
        const auto digit = text.find_first_of("0123456789", where);
        switch (upto(5)) {
        case 0: text.insert(where, pieces[upto(pieces.size())]); break;
        case 1: text.erase(where, upto(3)); break;
        case 2:
            if (digit != std::string::npos) text[digit] = static_cast<char>('0' + upto(10));
            break;
        case 3:
            if (digit != std::string::npos) text.replace(digit, 1, pieces[upto(pieces.size())]);
            break;
        default:
            if (const auto quote = text.find('\'', where); quote != std::string::npos) {
                text.insert(quote + 1, pieces[upto(pieces.size())]);
            }
        }
    }
    return text;
}

std::vector<std::string> corpus()
{
    auto texts = seeds;
    std::ifstream file(PGTORII_SOURCE_DIR "/test/unit/routing/rules/routing-cases.tsv");
    std::string line;
    std::getline(file, line);
    while (std::getline(file, line)) {
        const auto from = line.find('\t') + 1;
        texts.push_back(line.substr(from, line.find('\t', from) - from));
    }
    return texts;
}

}  // namespace

TEST_CASE("What the cache answers is what analysis answers")
{
    const unsigned seed = 20'260'101 + Catch::rngSeed();
    INFO("seed " << seed);
    std::mt19937 random(seed);
    fact_cache cache({}, {}, 1);
    relaxed_counter parses;
    cache.count_parses_in(parses);
    int hit_count = 0;
    analyzer direct({});
    const auto texts = corpus();
    for (int i = 0; i < 20'000; ++i) {
        // Half of the time a well-formed seed, whose key other mutations of it share.
        const auto& base =
            random() % 2 == 0 ? seeds[random() % seeds.size()] : texts[random() % texts.size()];
        const auto text = mutate(base, random);
        const auto parsed_before = parses.get();
        const auto cached = cache.find_or_analyze(text, plain);
        hit_count += parses.get() == parsed_before ? 1 : 0;
        const auto facts = direct.analyze(text);
        const auto expected = dump(facts, text);
        if (facts.is_parsed && facts.is_multi() && outline(text, {}).is_single) {
            FAIL_CHECK("several statements, but not by their tokens: " << text);
        }
        if (dump(*cached, text) != expected) {
            INFO("text: " << text);
            CHECK(dump(*cached, text) == expected);
        }
        // Under standard_conforming_strings = off a backslash may hide a quote.
        const auto other = cache.find_or_analyze(text, text_rules{false, true});
        const bool is_clear = std::all_of(text.begin(), text.end(), [](char c) {
            return static_cast<unsigned char>(c) < 0x80 && c != '\\';
        });
        const auto expected_other = is_clear ? expected : dump(unreadable(text), text);
        if (dump(*other, text) != expected_other) {
            INFO("text under other rules: " << text);
            CHECK(dump(*other, text) == expected_other);
        }
    }
    // The test would prove nothing if the cache never answered.
    CHECK(hit_count > 600);
}

TEST_CASE("Texts that differ in their data share facts, without another parse")
{
    checked_cache known;
    for (const auto& [one, other] : std::initializer_list<std::pair<const char*, const char*>>{
             {"SELECT a FROM t WHERE b = 1 AND c = 'x'",
              "SELECT a FROM t WHERE b = 22 AND c = 'y'"},
             {"SELECT nextval('a'), pg_advisory_lock(1)",
              "SELECT nextval('b'), pg_advisory_lock(2)"},
             {"INSERT INTO t VALUES ('\\u00e9')", "INSERT INTO t VALUES (E'\\\\u00e8\\n')"},
             {"INSERT INTO t VALUES (1, NULL, now())",
              "INSERT INTO t VALUES (true, 'a', now()), (NULL, -2.5, now())"},
             {"SELECT ARRAY[1], $$a$$::float", "SELECT ARRAY[2, 3], $q$b$q$::float"},
             {"BEGIN; UPDATE t SET a = 1; COMMIT", "BEGIN; UPDATE t SET a = 234; COMMIT"},
             {"SET a = 1; SELECT 1", "SET a = 1; SELECT 234"},
             {"DO $$BEGIN UPDATE t SET a = 1, b = 'c'; END$$",
              "DO $$BEGIN UPDATE t SET a = 234, b = 'c'; END$$"},
             {"EXECUTE p(1, 'a')", "EXECUTE p(2, 'b')"}}) {
        INFO(other);
        const auto first = known.find(one);
        const auto parses = known.parses.get();
        CHECK(known.find(other) == first);
        CHECK(known.parses.get() == parses);
    }
}

TEST_CASE("A new batch of known statements, or a new savepoint, costs no parse")
{
    checked_cache known;
    for (const auto* const sql : {"SELECT 1; DELETE FROM t WHERE a = 1; SELECT 1", "SAVEPOINT s1",
                                  "RELEASE SAVEPOINT \"s1\"", "ROLLBACK TO s1;"})
        known.find(sql);
    const auto parses = known.parses.get();
    known.find("SELECT 2; SELECT 3; DELETE FROM t WHERE a = 4; DELETE FROM t WHERE a = 5;");
    const auto bytes = known.cache.bytes();
    for (const auto* const sql :
         {"SAVEPOINT \"s140_X17\"", "RELEASE SAVEPOINT Active_1", "ROLLBACK TO sa_savepoint_2;"})
        CHECK(known.find(sql)->first().fingerprint == known.direct.fingerprint(sql));
    CHECK(known.parses.get() == parses);
    CHECK(known.cache.bytes() == bytes);
}

TEST_CASE("Long batches of the same statements share their facts, and are kept only if they recur")
{
    checked_cache known;
    const auto batch = [](std::string_view order) {
        std::string sql = "BEGIN";
        for (const char table : order)
            sql.append("; DELETE FROM ").append(1, table).append(" WHERE a = 1");
        return sql;
    };
    const auto first = known.find(batch("ttuu"));
    const auto bytes = known.cache.bytes();
    const auto second = known.find(batch("uuutt"));
    CHECK(known.cache.bytes() == bytes);
    CHECK(second->statements.parts().size() == 3);
    CHECK(&second->statements[5] == &first->statements[1]);
    CHECK(&second->statements[5] == &known.find("DELETE FROM t WHERE a = 2")->first());
    CHECK(second->statements.is_repeated(5));
    CHECK_FALSE(second->statements.is_repeated(4));
    const auto again = known.find(batch("uuutt"));
    CHECK(known.find(batch("uuutt")) == again);
}

TEST_CASE("No client can plant facts for a text by sending its key")
{
    checked_cache known;
    for (const auto* const sql : {"SET datestyle = ''",
                                  "SET datestyle = 'iso'",
                                  "SET datestyle = ''; SELECT 0",
                                  "SET datestyle = 'iso'; SELECT 0",
                                  "CALL p(''); SELECT 0",
                                  "CALL p('SET a.b = 1'); SELECT 0",
                                  "CALL p('SELECT set_config(''a.b'', ''c'', false)')",
                                  "CALL p(E'')",
                                  "CALL p(E'SET\\na.b = 1')",
                                  "SELECT 0::float(0)",
                                  "SELECT 0::float(1)",
                                  "SELECT 0::float(54)",
                                  "DO $$$$",
                                  "DO $$BEGIN SET a.b = 1; END$$",
                                  "SELECT current_setting('')",
                                  "SELECT current_setting('In_Hot_Standby')",
                                  "SELECT current_setting(E'')",
                                  "SELECT current_setting(E'in\\_hot_standby')",
                                  "SELECT current_setting($$$$)",
                                  "SELECT current_setting($$in_hot_standby$$)",
                                  "SAVEPOINT \"s\"",
                                  "SAVEPOINT \"t\""}) {
        for (int i = 0; i < 2; ++i) known.find(sql);
    }
}

TEST_CASE("A text that reads like the key of another is a text of its own")
{
    fact_cache cache({}, {}, 1);
    const auto known = cache.find_or_analyze("SELECT a FROM t WHERE b = 1", plain);
    REQUIRE(known->is_parsed);
    const auto like_key = cache.find_or_analyze("SELECT a FROM t WHERE b = \x02", plain);
    CHECK_FALSE(like_key->is_parsed);
    CHECK(cache.find_or_analyze("SELECT a FROM t WHERE b = 2", plain) == known);
    CHECK(cache.find_or_analyze("SELECT a FROM t WHERE b = \x02", plain) == like_key);
}

TEST_CASE("Under other lexical rules only unmistakable texts are read")
{
    fact_cache cache({}, {}, 1);
    for (const auto& rules : {text_rules{false, true}, text_rules{true, false}}) {
        CHECK(cache.find_or_analyze("SELECT 'a'", rules)->is_parsed);
        for (const char* text : {"SELECT 'a\\'", "SELECT '\x83\\'", "SELECT '\xC3\xA4'"}) {
            INFO(text);
            // Known or not under the usual rules.
            cache.find_or_analyze(text, plain);
            const auto facts = cache.find_or_analyze(text, rules);
            CHECK_FALSE(facts->is_parsed);
            CHECK(facts->first().effects_unknown);
        }
    }
}

TEST_CASE("Query patterns look at the exact text without its double quotes")
{
    fact_cache cache({}, {}, 1);
    const auto matches = [&cache](const char* text) {
        return cache.find_or_analyze(text, plain)->matches_query_pattern;
    };
    CHECK_FALSE(matches("SELECT 't2'"));
    auto parsed =
        config::pattern_list::parse(".*'t2'.*;select x from y", config::pattern_syntax::queries);
    REQUIRE(parsed.has_value());
    relaxed_counter parses;
    cache.count_parses_in(parses);
    cache.set_query_patterns(std::make_shared<const config::pattern_list>(std::move(*parsed)));
    CHECK(matches("SELECT 't2'"));
    CHECK_FALSE(matches("SELECT 't3'"));
    CHECK(matches("SELECT 't2'"));
    CHECK(matches("SELECT \"x\" FROM \"y\""));
    const auto misses = parses.get();
    for (int i = 0; i < 10; ++i) {
        const auto start = "SELECT 1 /* " + std::to_string(i);
        CHECK(matches((start + " 't2' */").c_str()));
        CHECK(matches((start + "'t2' */").c_str()));
        CHECK_FALSE(matches((start + " 't3' */").c_str()));
    }
    CHECK(parses.get() == misses + 2);
    cache.set_query_patterns(nullptr);
    CHECK_FALSE(matches("SELECT 't2'"));
}

TEST_CASE("The cache keeps to its bytes and drops what was used least recently")
{
    cache_limits limits;
    limits.bytes_max = 64 * 1024;
    fact_cache cache(limits, {}, 1);
    relaxed_counter parses;
    cache.count_parses_in(parses);
    const auto kept = cache.find_or_analyze("SELECT 1 FROM kept", plain);
    for (int i = 0; i < 2'000; ++i) {
        cache.find_or_analyze("SELECT 1 FROM t" + std::to_string(i), plain);
        cache.find_or_analyze("SET a = " + std::to_string(i), plain);
        CHECK(cache.find_or_analyze("SELECT 1 FROM kept", plain) == kept);
        REQUIRE(cache.bytes() <= limits.bytes_max);
    }
    CHECK(cache.bytes() > limits.bytes_max / 2);
    SECTION("a text that was dropped is analysed again, and alike")
    {
        const auto misses = parses.get();
        CHECK(cache.find_or_analyze("SELECT 1 FROM t0", plain)->first().relations.front() == "t0");
        CHECK(parses.get() == misses + 1);
    }
    SECTION("long keys are analysed each time")
    {
        const auto text = "SELECT 1" + std::string(limits.key_bytes_max, ' ');
        CHECK(cache.find_or_analyze(text, plain)->is_parsed);
        const auto misses = parses.get();
        cache.find_or_analyze(text, plain);
        CHECK(parses.get() == misses + 1);
    }
}

TEST_CASE("An ORM's statements take 32 MB for 30,000, whatever their length")
{
    constexpr std::size_t count = 100;
    checked_cache known{{.bytes_max = 32UL * 1024 * 1024 / 30'000 * count}};
    std::string columns = "SELECT t.id";
    for (int i = 0; i < 40; ++i) columns += ", t.attribute_" + std::to_string(i);
    for (int round = 0; round < 2; ++round) {
        for (std::size_t i = 0; i < count; ++i)
            known.find(columns + " FROM t WHERE a" + std::to_string(i) + " = 1");
    }
    CHECK(known.parses.get() == count);
}

TEST_CASE("A shared list of columns leaves the cache with its last statement")
{
    checked_cache known{{.bytes_max = 16UL * 1024}};
    const auto fill = [&known](const std::string& column) {
        for (int i = 100; i < 200; ++i)
            known.find("SELECT " + column + std::to_string(i / 3) + ", b" + std::to_string(i));
        return known.cache.bytes();
    };
    const auto bytes = fill("a");
    CHECK(fill("t.a") <= 16UL * 1024);
    CHECK(fill("c") == bytes);
}

TEST_CASE("A hash depends on every byte, on the length and on the seed")
{
    const std::string text(100, 'a');
    for (std::size_t length = 0; length < text.size(); ++length) {
        const auto part = text.substr(0, length);
        CHECK(hash_of(part, 1) != hash_of(part, 2));
        CHECK(hash_of(part, 1) != hash_of(text, 1));
        for (std::size_t i = 0; i < length; ++i) {
            auto other = part;
            other[i] = 'b';
            CHECK(hash_of(other, 1) != hash_of(part, 1));
        }
    }
}

TEST_CASE("A digest is the SipHash-1-3 that OpenSSL computes")
{
    const std::array<std::uint64_t, 2> secret{0x0706'0504'0302'0100, 0x0f0e'0d0c'0b0a'0908};
    CHECK(digest_of("", secret) == text_digest{0xbea58827b2bc7ee7, 0x013030dd6adb62fd});
    CHECK(digest_of("SELECT 0", secret) == text_digest{0xdc22ff618ccd6958, 0xd1e439e9fb9f9a6f});
    CHECK(digest_of("SELECT a FROM t WHERE é", secret) ==
          text_digest{0xd9385aa8eadc8fa0, 0xbb6f0a4dc20f684f});
}

TEST_CASE("A borrowed analysis serves only its own text, and only while its owner keeps it")
{
    fact_cache cache{{}, {}, 1};
    cache.set_long_bytes(1);
    // The wrong facts show where an answer has come from.
    auto text =
        std::make_shared<analyzed_text>(analyzed_text{"SELECT 1", analyze("DELETE FROM t", {})});
    cache.borrow(text);
    CHECK(cache.find_or_analyze("SELECT 1", plain)->first().kind == statement_kind::delete_);
    CHECK(cache.find_or_analyze("SELECT 2", plain)->first().kind == statement_kind::select);
    text.reset();
    CHECK(cache.find_or_analyze("SELECT 1", plain)->first().kind == statement_kind::select);
}
