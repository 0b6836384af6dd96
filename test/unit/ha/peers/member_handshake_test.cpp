#include "ha/peers/member_handshake.hpp"

#include <catch2/catch.hpp>

#include <functional>
#include <random>
#include <string>

using namespace pgtorii;
using namespace pgtorii::ha;

namespace {

using handshake_state = member_handshake::state;

const auto members_key = member_key_of(config::secret{"abracadabra"});
const auto other_key = member_key_of(config::secret{"sesame"});

member_handshake::nonce nonce_of(char letter)
{
    member_handshake::nonce made;
    made.fill(letter);
    return made;
}

/// Member 1 calls member 2.
struct greeting {
    member_handshake caller = member_handshake::of_caller(members_key, 1, 2, nonce_of('a'));
    member_handshake listener =
        member_handshake::of_listener(members_key, 2, {0, 1, 2}, nonce_of('b'));
    std::string to_caller;
    std::string to_listener;
    /// What happens to each message on its way; the first has the number 0.
    std::function<void(int, std::string&)> on_way = [](int, std::string&) {};
    std::size_t part_bytes = 1000;  // so many arrive at a time
    int message_count = 0;
    int caller_id = 1;

    void play()
    {
        while (pass(caller, listener, to_listener) || pass(listener, caller, to_caller)) {
        }
    }
    bool pass(member_handshake& from, member_handshake& to, std::string& input)
    {
        auto said = from.take_output();
        if (said.empty()) return false;
        CHECK(said.size() <= member_handshake::message_bytes_max);
        on_way(message_count++, said);
        for (std::size_t done = 0; done < said.size(); done += part_bytes) {
            input += said.substr(done, part_bytes);
            to.take(input);
        }
        return true;
    }
    bool is_proven() const
    {
        return caller.present() == handshake_state::proven &&
               listener.present() == handshake_state::proven;
    }
};

std::span<const std::byte> plain_bytes(std::string_view text)
{
    return std::as_bytes(std::span{text});
}

std::string plain_text(const std::vector<std::byte>& bytes)
{
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

}  // namespace

TEST_CASE("Members prove themselves to each other, in however many parts their words arrive")
{
    for (std::size_t part_bytes = 1; part_bytes <= 64; ++part_bytes) {
        greeting talk;
        talk.part_bytes = part_bytes;
        talk.play();
        REQUIRE(talk.is_proven());
        CHECK(talk.message_count == 4);
        CHECK(talk.listener.peer() == 1);
        CHECK(talk.to_caller.empty());
        CHECK(talk.to_listener.empty());

        std::string line;
        talk.caller.sealer().seal(plain_bytes("question"), line);
        CHECK(plain_text(**talk.listener.opener().open(line)) == "question");
        talk.listener.sealer().seal(plain_bytes("answer"), line);
        CHECK(plain_text(**talk.caller.opener().open(line)) == "answer");
    }
}

TEST_CASE("A handshake that breaks off anywhere proves nobody to who waits")
{
    for (int step = 0; step < 4; ++step) {
        for (std::size_t length = 0; length < 38; ++length) {
            greeting talk;
            bool is_cut = false;
            talk.on_way = [&](int number, std::string& said) {
                if (number != step || length >= said.size()) return;
                said.resize(length);
                is_cut = true;
            };
            talk.play();
            CHECK(talk.is_proven() == !is_cut);
            const auto& who_waits = step % 2 == 0 ? talk.listener : talk.caller;
            if (is_cut) CHECK(who_waits.present() == handshake_state::talks);
        }
    }
}

TEST_CASE("A handshake with any bit changed on its way fails")
{
    for (int step = 0; step < 4; ++step) {
        for (std::size_t bit = 0; bit < 38 * 8; ++bit) {
            greeting talk;
            bool is_changed = false;
            talk.on_way = [&](int number, std::string& said) {
                if (number != step || bit / 8 >= said.size()) return;
                said[bit / 8] = static_cast<char>(said[bit / 8] ^ (1 << (bit % 8)));
                is_changed = true;
            };
            talk.play();
            CAPTURE(step, bit);
            CHECK(talk.is_proven() == !is_changed);
            if (is_changed)
                CHECK((talk.caller.present() == handshake_state::refused ||
                       talk.listener.present() == handshake_state::refused));
        }
    }
}

TEST_CASE("Both ends say why they refuse each other")
{
    greeting talk;
    std::string here;
    std::string there;
    SECTION("another key")
    {
        talk.listener = member_handshake::of_listener(other_key, 2, {1, 2}, nonce_of('b'));
        here = there = "wd_authkey does not match";
    }
    SECTION("no key at one end")
    {
        const auto no_key = member_key_of(config::secret{});
        talk.caller = member_handshake::of_caller(no_key, 1, 2, nonce_of('a'));
        here = there = "wd_authkey does not match";
    }
    SECTION("another member than expected")
    {
        talk.listener = member_handshake::of_listener(members_key, 3, {1, 2, 3}, nonce_of('b'));
        here = "remote node expects watchdog node 2 at this address, but this is node 3";
        there = "remote node is not watchdog node 2";
    }
    SECTION("one that has called itself")
    {
        talk.listener = member_handshake::of_listener(members_key, 1, {1, 2}, nonce_of('b'));
        here = "remote node expects watchdog node 2 at this address, but this is node 1";
        there = "remote node is not watchdog node 2";
    }
    SECTION("two with the same id")
    {
        talk.caller = member_handshake::of_caller(members_key, 2, 1, nonce_of('a'));
        talk.caller_id = 2;
        talk.on_way = [](int number, std::string& said) {
            if (number == 0) said[7] = 2;  // its configuration has the ids the other way round
        };
        here = "remote node has the same pgpool_node_id 2 as this node";
        there = "remote node has the same pgpool_node_id 2 as this node";
    }
    SECTION("an unknown one")
    {
        talk.listener = member_handshake::of_listener(members_key, 2, {0, 2}, nonce_of('b'));
        here = "remote node has pgpool_node_id 1, which is not configured on this node";
        there = "watchdog node 1 is not configured on the remote node";
    }
    SECTION("another version")
    {
        talk.on_way = [](int number, std::string& said) {
            if (number == 0) said[4] = 7;
            if (number == 1) said[4] = 7;  // as that version answers
        };
        here = there = "watchdog protocol version is 7 on the remote node, but 1 on this node";
    }
    SECTION("TLS at the caller alone")
    {
        talk.caller = member_handshake::of_caller(members_key, 1, 2, nonce_of('a'), true);
        here = "wd_ssl differs: remote node has on, this node has off";
        there = "wd_ssl differs: remote node has off, this node has on";
    }
    SECTION("TLS at the listener alone")
    {
        talk.listener = member_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('b'), true);
        here = "wd_ssl differs: remote node has off, this node has on";
        there = "wd_ssl differs: remote node has on, this node has off";
    }
    talk.play();
    CHECK(talk.listener.present() == handshake_state::refused);
    CHECK(talk.caller.present() == handshake_state::refused);
    CHECK(talk.listener.peer() == talk.caller_id);
    CHECK(talk.listener.cause() == here);
    CHECK(talk.caller.cause() == there);
}

TEST_CASE("With TLS the same is said inside of it, by members whose certificates name them")
{
    const bool is_wrong_at_caller = GENERATE(false, true);
    const bool is_wrong_at_listener = GENERATE(false, true);
    CAPTURE(is_wrong_at_caller, is_wrong_at_listener);
    greeting talk;
    talk.caller = member_handshake::of_caller(members_key, 1, 2, nonce_of('a'), true);
    talk.listener = member_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('b'), true);
    talk.play();
    REQUIRE(talk.caller.present() == handshake_state::encrypts);
    REQUIRE(talk.listener.present() == handshake_state::encrypts);
    CHECK(talk.message_count == 2);
    const auto doubt_of = [](int expected, bool is_wrong) {
        return [=](int member) {
            CHECK(member == expected);
            return std::string{is_wrong ? "its certificate is another one's" : ""};
        };
    };
    talk.listener.on_encrypted(doubt_of(1, is_wrong_at_caller));
    talk.caller.on_encrypted(doubt_of(2, is_wrong_at_listener));
    talk.play();
    CHECK(talk.is_proven() == (!is_wrong_at_caller && !is_wrong_at_listener));
    if (is_wrong_at_listener)
        CHECK(talk.caller.cause() == "its certificate is another one's");
    else if (is_wrong_at_caller)
        CHECK(talk.listener.cause() == "its certificate is another one's");
}

TEST_CASE("With an empty key on both sides the handshake is the same")
{
    const auto no_key = member_key_of(config::secret{});
    greeting talk;
    talk.caller = member_handshake::of_caller(no_key, 1, 2, nonce_of('a'));
    talk.listener = member_handshake::of_listener(no_key, 2, {1, 2}, nonce_of('b'));
    talk.play();
    CHECK(talk.is_proven());
}

TEST_CASE("What was said in one handshake proves nothing in another")
{
    std::vector<std::string> recorded;
    greeting first;
    first.on_way = [&](int, std::string& said) { recorded.push_back(said); };
    first.play();
    REQUIRE(first.is_proven());
    SECTION("to a listener")
    {
        auto listener = member_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('c'));
        listener.take(recorded[0]);
        listener.take(recorded[2]);
        CHECK(listener.present() == handshake_state::refused);
    }
    SECTION("to a caller")
    {
        auto caller = member_handshake::of_caller(members_key, 1, 2, nonce_of('c'));
        caller.take(recorded[1]);
        caller.take(recorded[3]);
        CHECK(caller.present() == handshake_state::refused);
    }
    SECTION("one's own words are no answer")
    {
        auto caller = member_handshake::of_caller(members_key, 1, 2, nonce_of('c'));
        auto hello = caller.take_output();
        caller.take(hello);
        CHECK(caller.present() == handshake_state::refused);
    }
}

TEST_CASE("A stranger can't have a member answer its own challenge")
{
    // Member 1 calls the stranger, who calls member 1 back as member 2, and hands all over.
    auto caller = member_handshake::of_caller(members_key, 1, 2, nonce_of('a'));
    auto listener = member_handshake::of_listener(members_key, 1, {1, 2}, nonce_of('b'));
    auto hello = caller.take_output();
    std::swap(hello[6], hello[7]);
    listener.take(hello);
    auto challenge = listener.take_output();
    caller.take(challenge);
    auto proof = caller.take_output();
    REQUIRE_FALSE(proof.empty());
    listener.take(proof);
    CHECK(listener.present() == handshake_state::refused);
    CHECK(caller.present() == handshake_state::talks);
}

TEST_CASE("Who speaks another protocol is refused at once, and gets no answer")
{
    const std::string input =
        GENERATE(as<std::string>{}, "GET / HTTP/1.1\r\n", "p", std::string(1, '\0'),
                 std::string("pgt\xff"), std::string("\0\0\0\x08\x04\xd2\x16\x2f", 8));
    auto said = input;
    auto listener = member_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('b'));
    listener.take(said);
    const bool may_become_a_hello = input == "p";
    CHECK((listener.present() == handshake_state::refused) == !may_become_a_hello);
    CHECK(listener.take_output().empty());
}

TEST_CASE("Random bytes prove nothing")
{
    std::minstd_rand random{1};
    for (int round = 0; round < 2000; ++round) {
        greeting talk;
        auto& victim = round % 2 == 0 ? talk.caller : talk.listener;
        auto input = round % 4 < 2 ? std::string("pgtM\x01") : std::string();
        input += "hcpwr"[random() % 5];
        for (std::size_t left = random() % 64; left > 0; --left)
            input += static_cast<char>(random());
        victim.take(input);
        CHECK(victim.present() != handshake_state::proven);
    }
}

TEST_CASE("Sealed messages arrive in order, unaltered and once, or the connection ends")
{
    message_sealer sealer{members_key};
    message_opener opener{members_key};
    std::string first;
    std::string second;
    sealer.seal(plain_bytes("first"), first);
    sealer.seal({}, second);
    SECTION("cut at every byte")
    {
        std::string input;
        int found = 0;
        for (const char each : first + second) {
            input += each;
            const auto message = opener.open(input);
            REQUIRE(message.has_value());
            if (*message) ++found;
        }
        CHECK(found == 2);
        CHECK(input.empty());
    }
    SECTION("altered anywhere")
    {
        for (std::size_t place = 0; place < first.size(); ++place) {
            auto input = first;
            input[place] = static_cast<char>(input[place] ^ 0x10);
            input.resize(100 + member_message::bytes_max);  // enough for a length that has grown
            message_opener fresh{members_key};
            CHECK(fresh.open(input).has_error());
        }
    }
    SECTION("repeated")
    {
        auto input = first + first;
        CHECK(opener.open(input).has_value());
        CHECK(opener.open(input).error().cause == "message is out of sequence");
    }
    SECTION("one is missing")
    {
        CHECK(opener.open(second).error().cause == "message is out of sequence");
    }
    SECTION("of another connection")
    {
        message_opener other{other_key};
        CHECK(other.open(first).has_error());
    }
    SECTION("too long: nobody waits for it")
    {
        std::string input{"\x01\x00\x01\x00", 4};
        CHECK(opener.open(input).error().cause == "message is too long");
    }
    SECTION("as long as can be")
    {
        const std::string longest(member_message::bytes_max, 'x');
        std::string input;
        message_sealer fresh{members_key};
        fresh.seal(plain_bytes(longest), input);
        CHECK(plain_text(**opener.open(input)) == longest);
    }
}
