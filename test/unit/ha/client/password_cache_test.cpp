#include "ha/client/password_cache.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

/// A cache between a secret store and a server. advance() is called only when it is due.
struct password_rotation {
    password_cache cache;
    password_key key{"app", "db", 5432};
    clock::time_point now = clock::time_point{} + 1h;
    std::string stored = "one";  // empty: the command fails
    std::string on_server = "one";
    bool hangs = false;
    bool prints_new_tokens = false;
    std::vector<password_key> running;
    std::size_t runs = 0;
    int rejections = 0;
    int logins = 0;
    std::vector<std::string> errors;

    void attempt(const password_ptr& password, clock::time_point deadline)
    {
        if (password && password->view() == on_server) {
            ++logins;
            return cache.on_accepted(key, password);
        }
        if (password) ++rejections;
        const auto deliver = [this, deadline](const password_answer& answer) {
            if (answer.password) return attempt(answer.password, deadline);
            errors.push_back(answer.failure);
        };
        cache.request(key, {password, deadline, deliver}, now);
    }
    void log_in(int count = 1)
    {
        for (int i = 0; i < count; ++i) attempt(cache.first(key, now), now + 15s);
    }
    void run_cache_for(clock::duration time)
    {
        for (const auto end = now + time; now < end; now += 10ms) {
            for (; !hangs && !running.empty(); running.pop_back()) {
                if (prints_new_tokens) stored += 'x';
                cache.on_run_end(running.back(), parse_password_output(stored, 60s), now);
            }
            if (now < cache.due_at()) continue;
            const auto due = cache.advance(now);
            runs += due.runs.size();
            running.insert(running.end(), due.runs.begin(), due.runs.end());
            for (const auto& deliver : due.deliveries) deliver();
        }
    }
    void warm_up()
    {
        log_in();
        run_cache_for(1s);
        logins = 0;
        runs = 0;
    }
};

}  // namespace

TEST_CASE_METHOD(password_rotation, "Logins share a run of the password command")
{
    log_in(100);
    run_cache_for(1s);
    CHECK(logins == 100);
    CHECK(runs == 1);
    CHECK(!cache.first({"app", "db", 5433}, now));
    CHECK(!cache.first({"app", "db2", 5432}, now));
    CHECK(!cache.first({"other", "db", 5432}, now));
}

TEST_CASE_METHOD(password_rotation, "A password is refreshed at half its lifetime while in use")
{
    warm_up();
    log_in();
    run_cache_for(28s);
    CHECK(runs == 0);
    run_cache_for(2s);
    CHECK(runs == 1);
    run_cache_for(10min);
    CHECK(runs == 1);
    CHECK(!cache.first(key, now));
}

TEST_CASE_METHOD(password_rotation,
                 "No login fails whether the server or the secret store is rotated first")
{
    warm_up();
    SECTION("the server changes first, and one login tries for all")
    {
        on_server = "two";
        log_in(100);
        run_cache_for(4s);
        stored = "two";
        run_cache_for(1s);
        CHECK(rejections < 110);
        CHECK(runs < 10);
    }
    SECTION("the store changes first, and the old password is used without a wait")
    {
        stored = "two";
        log_in();
        run_cache_for(30s);
        log_in();
        run_cache_for(10ms);
        log_in(97);
        CHECK(rejections == 1);
        on_server = "two";
        log_in();
        run_cache_for(10ms);
        CHECK(runs == 1);
    }
    SECTION("the store changes first, and the old password is unknown")
    {
        key.host = "standby";
        stored = "two";
        log_in(100);
        run_cache_for(3s);
        on_server = "two";
        run_cache_for(2s);
    }
    CHECK(logins == 100);
    CHECK(cache.faults(now).empty());
}

TEST_CASE_METHOD(password_rotation,
                 "A wrong password causes few runs of the command and few extra logins")
{
    warm_up();
    prints_new_tokens = GENERATE(false, true);
    on_server = "two";
    for (int i = 0; i < 600; ++i) {
        log_in();
        run_cache_for(100ms);
    }
    CHECK(errors.size() == 600);
    CHECK(runs < 22);
    CHECK(rejections < 680);
    REQUIRE(cache.faults(now).size() == 1);
    CHECK(cache.faults(now)[0].failure.empty());

    run_cache_for(11s);
    prints_new_tokens = false;
    stored = "two";
    log_in();
    run_cache_for(100ms);
    CHECK(logins == 1);
    CHECK(cache.faults(now).empty());
}

TEST_CASE_METHOD(password_rotation, "The last password stays while the command fails or hangs")
{
    warm_up();
    stored.clear();
    hangs = GENERATE(false, true);
    for (int i = 1; i <= 120; ++i) {
        log_in();
        REQUIRE(logins == i);
        run_cache_for(1s);
    }
    CHECK(runs <= (hangs ? 1 : 25));
    hangs = false;
    run_cache_for(1s);
    REQUIRE(cache.faults(now).size() == 1);
    CHECK(cache.faults(now)[0].has_usable_password);
    stored = "one";
    run_cache_for(6s);
    CHECK(cache.faults(now).empty());
}

TEST_CASE_METHOD(password_rotation, "A login without any password gets the command's failure")
{
    stored.clear();
    hangs = GENERATE(false, true);
    log_in();
    run_cache_for(hangs ? 16s : 5s);
    REQUIRE(errors.size() == 1);
    CHECK_THAT(errors[0], Catch::Contains(hangs ? "not finished" : "is empty"));

    // Once the fault is known, a hanging run delays no login.
    hangs = false;
    run_cache_for(1s);
    hangs = true;
    run_cache_for(8s);
    log_in();
    run_cache_for(10ms);
    CHECK(errors.size() == 2);
}

TEST_CASE_METHOD(password_rotation, "A reload repeats a running password command")
{
    hangs = true;
    log_in();
    run_cache_for(1s);
    const bool is_kept = GENERATE(false, true);
    cache.on_reload([is_kept](const auto&) { return is_kept; });
    run_cache_for(1s);
    CHECK(runs == 1);
    hangs = false;
    run_cache_for(1s);
    CHECK(runs == (is_kept ? 2 : 1));
    CHECK(errors.empty() == is_kept);
    CHECK((cache.first(key, now) != nullptr) == is_kept);
}

TEST_CASE_METHOD(password_rotation, "The password cache limits its entries and its runs")
{
    warm_up();
    const auto oldest = key;
    hangs = true;
    for (std::size_t i = 0; i <= password_cache::entry_count_max; ++i) {
        ++key.port;
        log_in();
    }
    run_cache_for(1s);
    CHECK(runs == password_cache::run_count_max);
    CHECK(errors == std::vector<std::string>{"too many runs are pending"});
    CHECK(!cache.first(oldest, now));
}

TEST_CASE_METHOD(password_rotation,
                 "A rejected password is not reported if a server crash ended the retries")
{
    warm_up();
    cache.request(key, {cache.first(key, now), now + 15s, [](const password_answer&) {}}, now);
    run_cache_for(10s);
    CHECK(cache.faults(now).empty());
    on_server = "two";
    log_in();
    CHECK(cache.faults(now).size() == 1);
}

TEST_CASE_METHOD(password_rotation,
                 "The new password of a repaired command is not reported as rejected")
{
    warm_up();
    stored.clear();
    on_server = "two";
    for (int i = 0; i < 2; ++i) {
        log_in();
        run_cache_for(20s);
    }
    REQUIRE(cache.faults(now).size() == 1);
    stored = "two";
    run_cache_for(20s);
    CHECK(cache.faults(now).empty());
}
