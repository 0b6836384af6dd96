#include "core/links/link_pool.hpp"

#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/worker.hpp"

#include <catch2/catch.hpp>

#include <fcntl.h>
#include <random>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

namespace {

using namespace pgtorii::core;
using pgtorii::clock;
using pgtorii::runtime::descriptor;

/// A link whose socket is one end of a pair; the test holds the other.
struct connected {
    std::unique_ptr<server_connection> link;
    descriptor peer;
};

/// The watch of links that tests park.
struct bench {
    pgtorii::runtime::worker source{0};
    pgtorii::runtime::ready_list ready;
    pgtorii::runtime::event_set events{ready};

    connected make(link_pool& pool, const std::shared_ptr<pgtorii::core::pool>& home, int node)
    {
        int ends[2];
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0);
        connected made{pool.make(home, node), descriptor{ends[1]}};
        REQUIRE_FALSE(made.link->transport.open(source, descriptor{ends[0]}, events, 1, 2));
        return made;
    }
};

slot_limits limits_of(std::size_t count)
{
    return {.count_max = count, .count_max_per_pool = count};
}

pool_slot slot_of(const pgtorii::core::pool& of, int worker = 0)
{
    return {&of.family->accounts->primary(), worker};
}

/// Of a session on `worker` that has begun to wait at `second`.
std::unique_ptr<waiting_session> waiter_of(const std::shared_ptr<pgtorii::core::pool>& of,
                                           int worker, int millisecond,
                                           std::function<void(bool)> granted)
{
    auto made = std::make_unique<waiting_session>();
    made->of = of;
    made->slot = slot_of(*of, worker);
    made->since = clock::time_point{std::chrono::milliseconds{millisecond}};
    made->wake = std::move(granted);
    return made;
}

}  // namespace

TEST_CASE("Pools in use tell which links they lack of their least number")
{
    bench here;
    link_pool pool{limits_of(5)};
    auto first = pool.find("a", "a", "d");
    const auto second = pool.find("b", "b", "d");
    const auto missing = [&pool](std::size_t kept_count) {
        return pool.missing_links(kept_count).size();
    };
    auto one = here.make(pool, first, 0);
    CHECK(missing(3) == 0);  // whether the server asks for secrets isn't known
    pool.set_welcome(*first, std::make_shared<const welcome>());
    CHECK(missing(0) == 0);
    CHECK(missing(1) == 0);
    CHECK(missing(3) == 2);
    CHECK(missing(9) == 4);  // no more than the server may have
    auto other = here.make(pool, second, 0);
    CHECK(missing(9) == 3);
    other.link.reset();
    // What a server has closed is missing again; what it has refused is not asked for again.
    one.link.reset();
    CHECK(missing(3) == 3);
    pool.note_refused(*first);
    CHECK(missing(3) == 0);
    pool.set_welcome(*first, std::make_shared<const welcome>());
    CHECK(missing(3) == 3);
}

TEST_CASE(
    "A database that a statement wants for itself is left, and for a while none is kept there")
{
    bench here;
    link_pool pool{limits_of(5)};
    const auto wanted = pool.find("a", "u", "d");
    const auto other = pool.find("b", "u", "e");
    const auto start = clock::now();
    for (const auto& each : {wanted, other}) {
        pool.set_welcome(*each, std::make_shared<const welcome>());
        pool.put(here.make(pool, each, 0).link, start);
    }
    auto in_use = here.make(pool, wanted, 0);
    pool.leave_database("d", start);
    CHECK(pool.parked_count() == 1);
    CHECK(pool.welcome_of(*wanted, {}) == nullptr);
    CHECK(pool.missing_links(1).empty());
    pool.put(std::move(in_use.link), start + std::chrono::seconds{1});
    CHECK(pool.parked_count() == 1);
    pool.put(here.make(pool, wanted, 0).link, start + link_pool::leave_time);
    CHECK(pool.parked_count() == 2);
}

TEST_CASE("Links of one moment reach their age limit spread over its last tenth")
{
    bench here;
    link_pool pool{limits_of(20)};
    const auto session = pool.find("a", "u", "d");
    const auto start = clock::now();
    std::vector<decltype(here.make(pool, session, 0))> all;
    for (std::uint32_t pid = 4000; pid < 4020; ++pid) {
        auto& made = all.emplace_back(here.make(pool, session, 0));
        made.link->backend_pid = pid;
        made.link->connected_at = start;
        pool.put(std::move(made.link), start);
    }
    const auto left_after = [&](int seconds) {
        pool.expire(start + std::chrono::seconds{seconds}, {}, 20, std::chrono::seconds{1000});
        return pool.parked_count();
    };
    CHECK(left_after(900) == 20);
    const auto halfway = left_after(950);
    CHECK((halfway >= 5 && halfway <= 15));
    CHECK(left_after(1000) == 0);
}

TEST_CASE("A pool keeps its least number of links while it is in use, and some minutes longer")
{
    bench here;
    link_pool pool{limits_of(5)};
    auto session = pool.find("a", "u", "d");
    pool.set_welcome(*session, std::make_shared<const welcome>());
    auto made = here.make(pool, session, 0);
    const auto start = clock::now();
    pool.put(std::move(made.link), start);
    const auto counts_after = [&](std::chrono::seconds passed) {
        pool.expire(start + passed, std::chrono::seconds{10}, 2);
        return std::pair{pool.parked_count(), pool.missing_links(2).size()};
    };
    const std::pair<std::size_t, std::size_t> kept{1, 1};
    const std::pair<std::size_t, std::size_t> forgotten{0, 0};
    CHECK(counts_after(std::chrono::hours{1}) == kept);
    session.reset();
    CHECK(counts_after(std::chrono::hours{1} + std::chrono::minutes{4}) == kept);
    SECTION("a session has come and gone")
    {
        (void)pool.find("a", "u", "d");
        CHECK(counts_after(std::chrono::hours{1} + std::chrono::minutes{5}) == kept);
        CHECK(counts_after(std::chrono::hours{1} + std::chrono::minutes{9}) == kept);
        CHECK(counts_after(std::chrono::hours{1} + std::chrono::minutes{10}) == forgotten);
    }
    SECTION("nobody has come")
    {
        CHECK(counts_after(std::chrono::hours{1} + std::chrono::minutes{5}) == forgotten);
    }
}

TEST_CASE("Parked links that have ended are closed without being asked for")
{
    bench on;
    link_pool pool{limits_of(4)};
    const auto home = pool.find("key", "u", "d");
    auto closed = on.make(pool, home, 0);
    auto silent = on.make(pool, home, 0);
    auto talking = on.make(pool, home, 1);
    const auto* const sound = silent.link.get();
    for (auto* const each : {&closed, &silent, &talking})
        pool.put(std::move(each->link), clock::now());
    pool.drop_ended();
    CHECK(pool.parked_count() == 3);
    closed.peer.close();
    REQUIRE(::write(talking.peer.get(), "E", 1) == 1);
    pool.drop_ended();
    CHECK(pool.parked_count() == 1);
    CHECK(pool.link_count(1) == 0);
    CHECK(pool.take(*home, 0).get() == sound);
}

TEST_CASE("Turns are granted first in, first out, and no more than there are")
{
    link_pool pool{limits_of(2)};
    const auto of = pool.find("key", "u", "d");
    std::vector<int> granted;
    std::vector<std::unique_ptr<waiting_session>> waiting;
    for (int i = 0; i < 5; ++i)
        waiting.push_back(waiter_of(of, 0, i, [&granted, i](bool) { granted.push_back(i); }));
    CHECK(pool.take_slot_or_queue(*waiting[0]) == pool_budget::outcome::taken);
    CHECK(pool.take_slot(slot_of(*of)));
    CHECK_FALSE(link_pool::has_waiters(*of));
    CHECK(pool.take_slot_or_queue(*waiting[2]) == pool_budget::outcome::queued);
    CHECK(pool.take_slot_or_queue(*waiting[3]) == pool_budget::outcome::queued);
    CHECK(pool.take_slot_or_queue(*waiting[4]) == pool_budget::outcome::queued);
    CHECK(pool.count_ahead_of(*waiting[4]) == 2);
    CHECK(granted.empty());
    CHECK(link_pool::has_waiters(*of));

    SECTION("in order")
    {
        pool.return_slot(slot_of(*of));
        pool.return_slot(slot_of(*of));
        CHECK(granted == std::vector{2, 3});
        CHECK_FALSE(pool.is_queued(*waiting[2]));
        CHECK(pool.is_queued(*waiting[4]));
        CHECK_FALSE(pool.leave_queue(*waiting[2]));
        CHECK(pool.leave_queue(*waiting[4]));
    }
    SECTION("one that has left the queue is passed over")
    {
        CHECK(pool.leave_queue(*waiting[2]));
        CHECK_FALSE(pool.leave_queue(*waiting[2]));
        pool.return_slot(slot_of(*of));
        CHECK(granted == std::vector{3});
        CHECK(pool.leave_queue(*waiting[4]));
    }
    SECTION("a newcomer does not overtake")
    {
        CHECK(pool.leave_queue(*waiting[3]));
        CHECK(pool.leave_queue(*waiting[4]));
        pool.return_slot(slot_of(*of));
        CHECK(granted == std::vector{2});
        CHECK(pool.take_slot_or_queue(*waiting[3]) == pool_budget::outcome::queued);
        CHECK_FALSE(pool.take_slot(slot_of(*of)));
        CHECK(pool.leave_queue(*waiting[3]));
    }
    CHECK_FALSE(link_pool::has_waiters(*of));
}

TEST_CASE("A turn stays on its worker and with its pool, unless another has waited much longer")
{
    bench on;
    link_pool pool{limits_of(1)};
    const auto mine = pool.find("a", "u", "d");
    const auto other = pool.find("b", "u", "d");
    std::string granted;
    REQUIRE(pool.take_slot(slot_of(*mine)));
    auto made = on.make(pool, mine, 0);
    const auto* const link = made.link.get();
    const auto waiting = [&](const auto& of, int worker, int millisecond, char sign) {
        auto who = waiter_of(of, worker, millisecond, [&granted, sign](bool is_here) {
            granted += sign;
            granted += is_here ? "+" : "-";
        });
        REQUIRE(pool.take_slot_or_queue(*who) == pool_budget::outcome::queued);
        return who;
    };
    made.link->slot = slot_of(*mine);
    SECTION("a little younger, but here: the link goes with the turn")
    {
        const auto older = waiting(mine, 1, 10, 'o');
        const auto younger = waiting(mine, 0, 14, 'y');
        pool.put(std::move(made.link), {});
        CHECK(granted == "y+");
        REQUIRE(younger->link.get() == link);
        CHECK(pool.parked_count() == 0);
        pool.put(std::move(younger->link), {});
        CHECK(granted == "y+o-");
        CHECK(older->link == nullptr);
        CHECK(pool.parked_count() == 1);
    }
    SECTION("much younger")
    {
        const auto older = waiting(mine, 1, 10, 'o');
        const auto younger = waiting(mine, 0, 16, 'y');
        pool.put(std::move(made.link), {});
        CHECK(granted == "o-");
        CHECK(pool.parked_count() == 1);
        CHECK(pool.leave_queue(*younger));
    }
    SECTION("of another pool: the link is parked before the turn is granted")
    {
        auto here = waiting(other, 0, 10, 'h');
        here->wake = [&](bool is_here) { granted += is_here ? "h+" : "h-"; };
        pool.put(std::move(made.link), {});
        CHECK(granted == "h+");
        CHECK(here->link == nullptr);
        CHECK(pool.parked_count() == 1);
    }
    pool.return_slot(granted == "h+" ? slot_of(*other) : slot_of(*mine, 1));
    CHECK(pool.turn_count() == 0);
}

TEST_CASE("A pool, a user and a database may have fewer turns than there are")
{
    link_pool pool{{.count_max = 6,
                    .count_max_per_pool = 3,
                    .user_limits = {{"u", 4}},
                    .database_limits = {{"d", 2}}}};
    const auto a = pool.find("a", "u", "x");
    const auto b = pool.find("b", "u", "y");
    const auto c = pool.find("c", "v", "d");
    const auto d = pool.find("d", "w", "d");
    std::string granted;
    const auto waiting = [&](const auto& of, int millisecond, char sign) {
        auto who = waiter_of(of, 0, millisecond, [&granted, sign](bool) { granted += sign; });
        REQUIRE(pool.take_slot_or_queue(*who) == pool_budget::outcome::queued);
        return who;
    };
    for (int i = 0; i < 3; ++i) REQUIRE(pool.take_slot(slot_of(*a)));
    const auto is_bound = [&pool](const auto& who, reached_slot_limit::kind what,
                                  std::size_t count) {
        const auto bound = pool.bound_of(*who->slot.account);
        return bound.what == what && bound.count == count;
    };
    const auto of_pool = waiting(a, 1, 'a');
    CHECK(is_bound(of_pool, reached_slot_limit::kind::pool, 3));
    REQUIRE(pool.take_slot(slot_of(*b)));
    const auto of_user = waiting(b, 2, 'b');
    CHECK(is_bound(of_user, reached_slot_limit::kind::user, 4));
    // Those who are held back by limits of their own hold back nobody else.
    REQUIRE(pool.take_slot(slot_of(*c)));
    REQUIRE(pool.take_slot(slot_of(*d)));
    const auto of_database = waiting(c, 0, 'c');
    CHECK(is_bound(of_database, reached_slot_limit::kind::database, 2));
    CHECK(pool.turn_count() == 6);
    pool.return_slot(slot_of(*d));
    CHECK(granted == "c");
    pool.return_slot(slot_of(*b));  // the pool of the older one is still full
    CHECK(granted == "cb");
    pool.return_slot(slot_of(*a));
    CHECK(granted == "cba");
    const auto more = waiting(b, 5, 'm');
    pool.set_limits({.count_max = 6, .count_max_per_pool = 3, .user_limits = {{"u", 5}}});
    CHECK_FALSE(pool.take_slot(slot_of(*d)));  // databases have no limit now, but six are taken
    pool.return_slot(slot_of(*c));
    CHECK(granted == "cbam");
    const auto last = waiting(b, 6, 'l');
    pool.return_slot(slot_of(*c));
    CHECK(granted == "cbam");  // of the user are five
    pool.set_limits({.count_max = 6, .count_max_per_pool = 3});
    CHECK(granted == "cbaml");
    for (const auto& each : {a, a, a, b, b, b}) pool.return_slot(slot_of(*each));
    CHECK(pool.turn_count() == 0);
}

TEST_CASE("A node may have fewer links than there are turns, and the primary as many as there are")
{
    bench tools;
    auto limits = limits_of(10);
    limits.node_limits = {{0, 5}, {1, 2}};
    link_pool pool{limits};
    const auto one = pool.find("a", "u", "d");
    const auto other = pool.find("b", "v", "d");
    const auto turns = [&] {
        std::size_t count = 0;
        while (pool.take_slot(slot_of(*one))) ++count;
        return count;
    };
    const auto give_back = [&](std::size_t count) {
        while (count-- > 0) pool.return_slot(slot_of(*one));
    };
    // Two of the primary's are for look-ups.
    pool.set_primary(0);
    CHECK(turns() == 3);
    give_back(3);
    pool.set_primary(1);
    CHECK(turns() == 1);
    give_back(1);
    pool.set_primary(2);
    CHECK(turns() == 10);
    // Whoever waits gets what a change sets free.
    pool.set_primary(0);
    bool is_granted = false;
    const auto waiting = waiter_of(other, 0, 1, [&](bool) { is_granted = true; });
    CHECK(pool.take_slot_or_queue(*waiting) == pool_budget::outcome::queued);
    CHECK(pool.bound_of(*waiting->slot.account).what == reached_slot_limit::kind::node);
    CHECK(pool.bound_of(*waiting->slot.account).count == 3);
    pool.set_primary(2);
    CHECK(pool.bound_of(*waiting->slot.account).what == reached_slot_limit::kind::all);
    CHECK(pool.bound_of(*waiting->slot.account).count == 10);
    pool.set_primary(0);
    give_back(7);
    CHECK_FALSE(is_granted);
    pool.set_primary(-1);
    CHECK(is_granted);

    auto first = tools.make(pool, one, 1);
    auto second = tools.make(pool, one, 1);
    CHECK(pool.make(one, 1) == nullptr);
    CHECK(pool.make(one, 0) != nullptr);
    CHECK(pool.link_count(1) == 2);
    // A parked one makes room, of whatever pool.
    pool.put(std::move(first.link), {});
    CHECK(pool.make(other, 1) != nullptr);
    CHECK(pool.parked_count() == 0);
    // A limit that is lowered closes nothing that is in use.
    auto third = tools.make(pool, one, 1);
    limits.node_limits = {{1, 1}};
    pool.set_limits(limits);
    CHECK(pool.link_count(1) == 2);
    CHECK(pool.make(one, 1) == nullptr);
    pool.put(std::move(third.link), {});
    CHECK(pool.parked_count() == 0);
    CHECK(pool.link_count(1) == 1);
    give_back(3);
    pool.return_slot(slot_of(*other));
}

TEST_CASE("A parked link serves the same user, database and parameters only")
{
    bench on;
    link_pool pool{limits_of(4)};
    const auto mine = pool.find("key a", "u", "d");
    const auto other = pool.find("key b", "u", "d");
    CHECK(pool.find("key a", "u", "d") == mine);
    auto made = on.make(pool, mine, 0);
    const auto* const same = made.link.get();
    pool.put(std::move(made.link), clock::now());
    CHECK_FALSE(pool.take(*other, 0));
    CHECK_FALSE(pool.take(*mine, 1));
    auto taken = pool.take(*mine, 0);
    CHECK(taken.get() == same);
    CHECK_FALSE(pool.take(*mine, 0));
    CHECK(pool.link_count(0) == 1);
    taken.reset();
    CHECK(pool.link_count(0) == 0);
}

TEST_CASE("A parked link that has been closed or has something to say is not handed out")
{
    bench on;
    link_pool pool{limits_of(4)};
    const auto home = pool.find("key", "u", "d");
    auto made = on.make(pool, home, 0);
    pool.put(std::move(made.link), clock::now());
    SECTION("closed by the server")
    {
        made.peer.close();
    }
    SECTION("bytes are waiting")
    {
        CHECK(::write(made.peer.get(), "E", 1) == 1);
    }
    CHECK_FALSE(pool.take(*home, 0));
    CHECK(pool.link_count(0) == 0);
}

TEST_CASE("A full node closes the longest parked link of another pool for a new one")
{
    bench on;
    link_pool pool{limits_of(2)};
    const auto a = pool.find("a", "u", "d");
    const auto b = pool.find("b", "u", "d");
    const auto start = clock::now();
    auto first = on.make(pool, a, 0);
    auto second = on.make(pool, a, 0);
    pool.put(std::move(first.link), start);
    pool.put(std::move(second.link), start + std::chrono::seconds{1});
    auto third = pool.make(b, 0);
    CHECK(pool.link_count(0) == 2);
    CHECK(pool.parked_count() == 1);
    char told = 0;
    CHECK(::read(first.peer.get(), &told, 1) >= 0);    // closed (a Terminate may stand before it)
    CHECK(::read(second.peer.get(), &told, 1) == -1);  // open and silent
    SECTION("other nodes have a budget of their own")
    {
        auto elsewhere = pool.make(b, 1);
        CHECK(pool.parked_count() == 1);
    }
}

TEST_CASE("connection_life_time closes parked links and forgets unused pools")
{
    bench on;
    link_pool pool{limits_of(4)};
    const auto start = clock::now();
    {
        const auto home = pool.find("a", "u", "d");
        auto made = on.make(pool, home, 0);
        pool.put(std::move(made.link), start);
        pool.set_welcome(*home, std::make_shared<const welcome>());
    }
    pool.expire(start + std::chrono::seconds{100}, std::chrono::seconds{0});
    CHECK(pool.parked_count() == 1);
    pool.expire(start + std::chrono::seconds{9}, std::chrono::seconds{10});
    CHECK(pool.parked_count() == 1);
    pool.expire(start + std::chrono::seconds{10}, std::chrono::seconds{10});
    CHECK(pool.parked_count() == 0);
    pool.expire(start + std::chrono::seconds{11}, std::chrono::seconds{10});
    CHECK_FALSE(pool.welcome_of(*pool.find("a", "u", "d"), {}));
}

TEST_CASE("The welcome lives as long as the pool has a link")
{
    link_pool pool{limits_of(4)};
    const auto home = pool.find("a", "u", "d");
    auto link = pool.make(home, 0);
    pool.set_welcome(*home, std::make_shared<const welcome>());
    auto another = pool.make(home, 1);
    link.reset();
    CHECK(pool.welcome_of(*home, {}));
    another.reset();
    CHECK_FALSE(pool.welcome_of(*home, {}));
}

TEST_CASE("The connections of a changed secret stay only as long as their sessions")
{
    link_pool pool{limits_of(4)};
    const auto secret = credential::of_password("first");
    auto home = pool.find("a", "u", "d", secret);
    const std::weak_ptr watched = home;
    pool.put(pool.make(home, 0), {});
    pool.set_welcome(*home, std::make_shared<const welcome>());
    pool.retire(*secret, "somebody else");
    CHECK(pool.welcome_of(*home, {}));
    pool.retire(*secret, "u");
    CHECK_FALSE(pool.welcome_of(*home, {}));
    pool.expire({}, {});
    CHECK(pool.parked_count() == 1);
    CHECK(pool.is_in_service(watched, {}));
    // It may become the user's again.
    pool.set_welcome(*home, std::make_shared<const welcome>());
    home.reset();
    pool.expire({}, {});
    CHECK(pool.parked_count() == 1);
    CHECK(pool.is_in_service(watched, {}));
    pool.retire(*secret, "u");
    CHECK_FALSE(pool.is_in_service(watched, {}));
    pool.expire({}, {});
    CHECK(pool.parked_count() == 0);
}

TEST_CASE("Idle connections count against each limit, and only two more can be made")
{
    auto limits = limits_of(20);
    const char* second_key = "b";
    SECTION("of a pool")
    {
        limits.count_max_per_pool = 3;
        second_key = "a";
    }
    SECTION("of a user")
    {
        limits.user_limits = {{"u", 3}};
    }
    SECTION("of a database")
    {
        limits.database_limits = {{"d", 3}};
    }
    SECTION("of a server")
    {
        limits.count_max = 3;
    }
    link_pool pool{limits};
    for (int i = 0; i < 9; ++i) pool.put(pool.make(pool.find("a", "u", "d"), 0), {});
    CHECK(pool.parked_count() == 3);
    connection_list used;
    for (int i = 0; i < 9; ++i) {
        if (auto made = pool.make(pool.find(second_key, "u", "d"), 0))
            used.push_back(std::move(made));
    }
    CHECK(used.size() == 5);
    CHECK(pool.parked_count() == 0);
    for (auto& each : used) pool.put(std::move(each), {});
    CHECK(pool.link_count(0) == 3);
    pool.set_limits(limits_of(1));
    CHECK(pool.link_count(0) == 1);
}

TEST_CASE("Look-ups take a free turn, or an extra one, and never wait")
{
    using turn = link_pool::look_up_turn;
    link_pool pool{limits_of(2)};
    const auto of = pool.find("key", "u", "d");
    int granted = 0;
    const auto session = waiter_of(of, 0, 1, [&granted](bool) { ++granted; });
    CHECK(pool.take_look_up_turn(*of, 0) == turn::session);
    CHECK(pool.take_slot(slot_of(*of)));
    CHECK(pool.take_slot_or_queue(*session) == pool_budget::outcome::queued);
    // Whoever waits goes before a look-up, which has its own.
    CHECK(pool.take_look_up_turn(*of, 0) == turn::extra);
    CHECK(pool.take_look_up_turn(*of, 0) == turn::extra);
    CHECK(pool.take_look_up_turn(*of, 0) == turn::none);
    pool.return_look_up_turn(*of, 0, turn::extra);
    CHECK(granted == 0);
    CHECK(pool.take_look_up_turn(*of, 0) == turn::extra);
    pool.return_look_up_turn(*of, 0, turn::session);
    CHECK(granted == 1);
    pool.return_look_up_turn(*of, 0, turn::none);
    pool.return_look_up_turn(*of, 0, turn::extra);
    pool.return_look_up_turn(*of, 0, turn::extra);
    CHECK(pool.turn_count() == 2);
    pool.return_slot(slot_of(*of));
    pool.return_slot(slot_of(*of));
    CHECK(pool.turn_count() == 0);
}

TEST_CASE("A link that an extra turn has made above the budget is not parked")
{
    bench with;
    link_pool pool{limits_of(2)};
    const auto home = pool.find("key", "u", "d");
    auto first = with.make(pool, home, 0);
    auto second = with.make(pool, home, 0);
    auto extra = with.make(pool, home, 0);
    CHECK(pool.link_count(0) == 3);
    pool.put(std::move(extra.link), clock::now());
    CHECK(pool.link_count(0) == 2);
    CHECK(pool.parked_count() == 0);
    pool.put(std::move(first.link), clock::now());
    CHECK(pool.parked_count() == 1);
    second.link.reset();
}

TEST_CASE("SHOW sees the parked links, with whose they are")
{
    bench with;
    link_pool pool{limits_of(4)};
    auto mine = with.make(pool, pool.find("key", "jo", "shop"), 0);
    auto other = with.make(pool, pool.find("other", "ann", "shop"), 1);
    CHECK(pool.parked_links().empty());
    mine.link->backend_pid = 501;
    mine.link->note_leased(clock::now());
    mine.link->note_leased(clock::now());
    pool.put(std::move(mine.link), clock::now());
    const auto seen = pool.parked_links();
    REQUIRE(seen.size() == 1);
    CHECK(seen[0].user == "jo");
    CHECK(seen[0].database == "shop");
    CHECK(seen[0].link.node == 0);
    CHECK(seen[0].link.backend_pid == 501);
    CHECK(seen[0].link.lease_count == 2);
    CHECK(seen[0].link.connected_at == wall_time{});
    CHECK(seen[0].link.returned_at > wall_time{});
}

TEST_CASE("No more sessions wait than may")
{
    link_pool pool{{.count_max = 1, .count_max_per_pool = 1, .queue_count_max = 2}};
    const auto of = pool.find("key", "u", "d");
    std::vector<std::unique_ptr<waiting_session>> waiting;
    for (int i = 0; i < 5; ++i) waiting.push_back(waiter_of(of, 0, i, [](bool) {}));
    CHECK(pool.take_slot(slot_of(*of)));
    CHECK(pool.take_slot_or_queue(*waiting[0]) == pool_budget::outcome::queued);
    CHECK(pool.take_slot_or_queue(*waiting[1]) == pool_budget::outcome::queued);
    CHECK(pool.take_slot_or_queue(*waiting[2]) == pool_budget::outcome::refused);
    CHECK_FALSE(waiting[2]->is_queued);
    CHECK(pool.leave_queue(*waiting[0]));
    CHECK(pool.take_slot_or_queue(*waiting[3]) == pool_budget::outcome::queued);
    pool.set_limits({.queue_count_max = 3});
    CHECK(pool.take_slot_or_queue(*waiting[4]) == pool_budget::outcome::queued);
    for (const int i : {1, 3, 4}) CHECK(pool.leave_queue(*waiting[static_cast<std::size_t>(i)]));
    pool.return_slot(slot_of(*of));
}

TEST_CASE("Links expire one after the other, and a pool keeps its minimum")
{
    bench on;
    link_pool pool{limits_of(20)};
    const auto of = pool.find("key", "u", "d");
    const auto start = clock::now();
    std::vector<descriptor> peers;
    connection_list made;
    for (unsigned pid = 0; pid < 10; ++pid) {
        auto each = on.make(pool, of, 0);
        each.link->backend_pid = 1000 + 10 * pid;
        peers.push_back(std::move(each.peer));
        made.push_back(std::move(each.link));
    }
    for (auto& each : made) pool.put(std::move(each), start);
    using std::chrono::seconds;
    pool.expire(start + seconds{89}, seconds{100});
    CHECK(pool.parked_count() == 10);
    std::vector<std::size_t> left;
    for (const int at : {92, 95, 98}) {
        pool.expire(start + seconds{at}, seconds{100}, 2);
        left.push_back(pool.parked_count());
    }
    CHECK(left[0] < 10);
    CHECK(left[1] < left[0]);
    CHECK(left[2] < left[1]);
    pool.expire(start + seconds{100}, seconds{100}, 2);
    CHECK(pool.parked_count() == 2);
    pool.expire(start + seconds{100}, seconds{100});
    CHECK(pool.parked_count() == 0);
}

TEST_CASE("Unauthenticated clients yield on a tie, and hold a quarter of the pool slots")
{
    link_pool pool{limits_of(8)};
    const auto of = pool.find("a", "a", "d");
    std::vector<std::unique_ptr<waiting_session>> strangers;
    std::size_t granted = 0;
    const auto come = [&](bool is_stranger) {
        auto made = waiter_of(of, 0, 0, [&granted](bool) { ++granted; });
        made->is_unauthenticated = is_stranger;
        const auto outcome = pool.take_slot_or_queue(*made);
        strangers.push_back(std::move(made));
        return outcome;
    };
    using turn = pool_budget::outcome;
    CHECK(come(true) == turn::taken);
    CHECK(come(true) == turn::taken);
    CHECK(come(true) == turn::queued);
    CHECK(come(true) == turn::queued);
    CHECK(pool.has_strangers());
    CHECK_FALSE(link_pool::has_waiters(*of));
    for (int i = 0; i < 6; ++i) CHECK(pool.take_slot(slot_of(*of)));
    CHECK_FALSE(pool.take_slot(slot_of(*of)));
    CHECK(come(false) == turn::queued);
    // A server has let one in: he keeps his turn, and none is free for the next.
    pool.end_strangers_turn();
    CHECK(granted == 0);
    pool.return_slot(slot_of(*of));
    CHECK(granted == 1);
    CHECK_FALSE(pool.is_queued(*strangers.back()));
    pool.return_slot(slot_of(*of));
    CHECK(granted == 2);
    CHECK_FALSE(pool.is_queued(*strangers[2]));
    pool.return_slot(slot_of(*of));
    CHECK(granted == 2);
    CHECK(pool.is_queued(*strangers[3]));
    CHECK(pool.leave_queue(*strangers[3]));
    CHECK_FALSE(pool.has_strangers());
}

TEST_CASE("Unauthenticated clients share one place in a queue that never empties")
{
    link_pool pool{limits_of(1)};
    const auto of = pool.find("a", "a", "d");
    std::vector<std::unique_ptr<waiting_session>> sessions;
    std::string order;
    const auto queue = [&](char name) {
        sessions.push_back(waiter_of(of, 0, static_cast<int>(sessions.size()) + 1,
                                     [&order, name](bool) { order += name; }));
        sessions.back()->is_unauthenticated = name == '?';
        REQUIRE(pool.take_slot_or_queue(*sessions.back()) == pool_budget::outcome::queued);
    };
    REQUIRE(pool.take_slot(slot_of(*of)));
    for (const char name : std::string_view{"a???bc"}) queue(name);
    pool.return_slot(slot_of(*of));
    // Each authenticated client queues again as soon as it has been served.
    while (order.size() < 15) {
        const char served = order.back();
        if (served == '?') {
            pool.end_strangers_turn();
        } else {
            queue(served);
        }
        pool.return_slot(slot_of(*of));
    }
    CHECK(order == "a?bca?bca?bcabc");
    for (const auto& each : sessions) pool.leave_queue(*each);
    CHECK_FALSE(link_pool::has_waiters(*of));
}

TEST_CASE("An unauthenticated client that waits makes workers release their pool slots")
{
    bench links;
    link_pool pool{limits_of(2)};
    const auto of = pool.find("a", "a", "d");
    REQUIRE(pool.take_slot(slot_of(*of)));
    REQUIRE(pool.take_slot(slot_of(*of)));
    const auto login = waiter_of(of, 0, 1, [](bool) {});
    login->is_unauthenticated = true;
    REQUIRE(pool.take_slot_or_queue(*login) == pool_budget::outcome::queued);
    CHECK(link_pool::has_waiters(*of));
    CHECK(pool.waiting_count() == 0);
    const auto later = waiter_of(of, 0, 2, [](bool) {});
    REQUIRE(pool.take_slot_or_queue(*later) == pool_budget::outcome::queued);

    auto used = links.make(pool, of, 0);
    used.link->slot = slot_of(*of);
    pool.put(std::move(used.link), {});
    CHECK_FALSE(pool.is_queued(*login));
    // It gets the slot, but never another client's connection.
    CHECK(login->link == nullptr);
    CHECK(pool.parked_count() == 1);
    CHECK(pool.leave_queue(*later));
    CHECK_FALSE(link_pool::has_waiters(*of));
}
