#include "ha/peers/peer_handshake.hpp"

#include <catch2/catch.hpp>

#include <functional>
#include <random>
#include <string>

using namespace pgtorii;
using namespace pgtorii::ha;

namespace {

using handshake_state = peer_handshake::state;

const auto members_key = derive_watchdog_key(config::secret{"abracadabra"});
const auto other_key = derive_watchdog_key(config::secret{"sesame"});

peer_handshake::nonce nonce_of(char letter)
{
    peer_handshake::nonce made;
    made.fill(letter);
    return made;
}

/// A handshake in which watchdog node 1 connects to node 2.
struct handshake_pair {
    peer_handshake caller = peer_handshake::of_caller(members_key, 1, 2, nonce_of('a'));
    peer_handshake listener = peer_handshake::of_listener(members_key, 2, {0, 1, 2}, nonce_of('b'));
    std::string to_caller;
    std::string to_listener;
    /// Can alter each message in transit. Messages are numbered from 0.
    std::function<void(int, std::string&)> in_transit = [](int, std::string&) {};
    std::size_t part_bytes = 1000;  // the number of bytes that arrive at a time
    int message_count = 0;
    int caller_id = 1;

    void play()
    {
        while (pass(caller, listener, to_listener) || pass(listener, caller, to_caller)) {
        }
    }
    bool pass(peer_handshake& from, peer_handshake& to, std::string& input)
    {
        auto sent = from.take_output();
        if (sent.empty()) return false;
        CHECK(sent.size() <= peer_handshake::message_bytes_max);
        in_transit(message_count++, sent);
        for (std::size_t done = 0; done < sent.size(); done += part_bytes) {
            input += sent.substr(done, part_bytes);
            to.take(input);
        }
        return true;
    }
    bool both_authenticated() const
    {
        return caller.current_state() == handshake_state::authenticated &&
               listener.current_state() == handshake_state::authenticated;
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

TEST_CASE("Watchdog nodes authenticate each other however their messages are split")
{
    for (std::size_t part_bytes = 1; part_bytes <= 64; ++part_bytes) {
        handshake_pair handshake;
        handshake.part_bytes = part_bytes;
        handshake.play();
        REQUIRE(handshake.both_authenticated());
        CHECK(handshake.message_count == 4);
        CHECK(handshake.listener.peer() == 1);
        CHECK(handshake.to_caller.empty());
        CHECK(handshake.to_listener.empty());

        std::string line;
        handshake.caller.signer().sign(plain_bytes("question"), line);
        CHECK(plain_text(**handshake.listener.verifier().open(line)) == "question");
        handshake.listener.signer().sign(plain_bytes("answer"), line);
        CHECK(plain_text(**handshake.caller.verifier().open(line)) == "answer");
    }
}

TEST_CASE("A truncated handshake message authenticates no peer")
{
    for (int step = 0; step < 4; ++step) {
        for (std::size_t length = 0; length < 38; ++length) {
            handshake_pair handshake;
            bool is_cut = false;
            handshake.in_transit = [&](int number, std::string& sent) {
                if (number != step || length >= sent.size()) return;
                sent.resize(length);
                is_cut = true;
            };
            handshake.play();
            CHECK(handshake.both_authenticated() == !is_cut);
            const auto& receiver = step % 2 == 0 ? handshake.listener : handshake.caller;
            if (is_cut) CHECK(receiver.current_state() == handshake_state::in_progress);
        }
    }
}

TEST_CASE("A handshake with any bit changed on its way fails")
{
    for (int step = 0; step < 4; ++step) {
        for (std::size_t bit = 0; bit < 38 * 8; ++bit) {
            handshake_pair handshake;
            bool is_changed = false;
            handshake.in_transit = [&](int number, std::string& sent) {
                if (number != step || bit / 8 >= sent.size()) return;
                sent[bit / 8] = static_cast<char>(sent[bit / 8] ^ (1 << (bit % 8)));
                is_changed = true;
            };
            handshake.play();
            CAPTURE(step, bit);
            CHECK(handshake.both_authenticated() == !is_changed);
            if (is_changed)
                CHECK((handshake.caller.current_state() == handshake_state::refused ||
                       handshake.listener.current_state() == handshake_state::refused));
        }
    }
}

TEST_CASE("Both ends of a failed handshake report the reason")
{
    handshake_pair handshake;
    std::string listener_cause;
    std::string caller_cause;
    SECTION("another key")
    {
        handshake.listener = peer_handshake::of_listener(other_key, 2, {1, 2}, nonce_of('b'));
        listener_cause = caller_cause = "wd_authkey does not match";
    }
    SECTION("no key at one end")
    {
        const auto no_key = derive_watchdog_key(config::secret{});
        handshake.caller = peer_handshake::of_caller(no_key, 1, 2, nonce_of('a'));
        listener_cause = caller_cause = "wd_authkey does not match";
    }
    SECTION("another node than expected")
    {
        handshake.listener = peer_handshake::of_listener(members_key, 3, {1, 2, 3}, nonce_of('b'));
        listener_cause = "remote node expects watchdog node 2 at this address, but this is node 3";
        caller_cause = "remote node is not watchdog node 2";
    }
    SECTION("a node that has connected to itself")
    {
        handshake.listener = peer_handshake::of_listener(members_key, 1, {1, 2}, nonce_of('b'));
        listener_cause = "remote node expects watchdog node 2 at this address, but this is node 1";
        caller_cause = "remote node is not watchdog node 2";
    }
    SECTION("two nodes with the same ID")
    {
        handshake.caller = peer_handshake::of_caller(members_key, 2, 1, nonce_of('a'));
        handshake.caller_id = 2;
        handshake.in_transit = [](int number, std::string& sent) {
            if (number == 0) sent[7] = 2;  // its configuration has the ids the other way round
        };
        listener_cause = "remote node has the same pgpool_node_id 2 as this node";
        caller_cause = "remote node has the same pgpool_node_id 2 as this node";
    }
    SECTION("an unknown node")
    {
        handshake.listener = peer_handshake::of_listener(members_key, 2, {0, 2}, nonce_of('b'));
        listener_cause = "remote node has pgpool_node_id 1, which is not configured on this node";
        caller_cause = "watchdog node 1 is not configured on the remote node";
    }
    SECTION("another version")
    {
        handshake.in_transit = [](int number, std::string& sent) {
            if (number == 0) sent[4] = 7;
            if (number == 1) sent[4] = 7;  // as that version answers
        };
        listener_cause = caller_cause =
            "watchdog protocol version is 7 on the remote node, but 1 on this node";
    }
    SECTION("TLS at the caller alone")
    {
        handshake.caller = peer_handshake::of_caller(members_key, 1, 2, nonce_of('a'), true);
        listener_cause = "wd_ssl differs: remote node has on, this node has off";
        caller_cause = "wd_ssl differs: remote node has off, this node has on";
    }
    SECTION("TLS at the listener alone")
    {
        handshake.listener =
            peer_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('b'), true);
        listener_cause = "wd_ssl differs: remote node has off, this node has on";
        caller_cause = "wd_ssl differs: remote node has on, this node has off";
    }
    handshake.play();
    CHECK(handshake.listener.current_state() == handshake_state::refused);
    CHECK(handshake.caller.current_state() == handshake_state::refused);
    CHECK(handshake.listener.peer() == handshake.caller_id);
    CHECK(handshake.listener.cause() == listener_cause);
    CHECK(handshake.caller.cause() == caller_cause);
}

TEST_CASE("With TLS the handshake continues encrypted, and each certificate must match its node")
{
    const bool is_wrong_at_caller = GENERATE(false, true);
    const bool is_wrong_at_listener = GENERATE(false, true);
    CAPTURE(is_wrong_at_caller, is_wrong_at_listener);
    handshake_pair handshake;
    handshake.caller = peer_handshake::of_caller(members_key, 1, 2, nonce_of('a'), true);
    handshake.listener = peer_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('b'), true);
    handshake.play();
    REQUIRE(handshake.caller.current_state() == handshake_state::starting_tls);
    REQUIRE(handshake.listener.current_state() == handshake_state::starting_tls);
    CHECK(handshake.message_count == 2);
    const auto verifier_for = [](int expected, bool is_wrong) {
        return [=](int member) {
            CHECK(member == expected);
            return std::string{is_wrong ? "its certificate is another one's" : ""};
        };
    };
    handshake.listener.on_encrypted(verifier_for(1, is_wrong_at_caller));
    handshake.caller.on_encrypted(verifier_for(2, is_wrong_at_listener));
    handshake.play();
    CHECK(handshake.both_authenticated() == (!is_wrong_at_caller && !is_wrong_at_listener));
    if (is_wrong_at_listener)
        CHECK(handshake.caller.cause() == "its certificate is another one's");
    else if (is_wrong_at_caller)
        CHECK(handshake.listener.cause() == "its certificate is another one's");
}

TEST_CASE("The handshake also succeeds with an empty wd_authkey on both sides")
{
    const auto no_key = derive_watchdog_key(config::secret{});
    handshake_pair handshake;
    handshake.caller = peer_handshake::of_caller(no_key, 1, 2, nonce_of('a'));
    handshake.listener = peer_handshake::of_listener(no_key, 2, {1, 2}, nonce_of('b'));
    handshake.play();
    CHECK(handshake.both_authenticated());
}

TEST_CASE("Replayed handshake messages are rejected")
{
    std::vector<std::string> recorded;
    handshake_pair first;
    first.in_transit = [&](int, std::string& sent) { recorded.push_back(sent); };
    first.play();
    REQUIRE(first.both_authenticated());
    SECTION("to a listener")
    {
        auto listener = peer_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('c'));
        listener.take(recorded[0]);
        listener.take(recorded[2]);
        CHECK(listener.current_state() == handshake_state::refused);
    }
    SECTION("to a caller")
    {
        auto caller = peer_handshake::of_caller(members_key, 1, 2, nonce_of('c'));
        caller.take(recorded[1]);
        caller.take(recorded[3]);
        CHECK(caller.current_state() == handshake_state::refused);
    }
    SECTION("reflected to their sender")
    {
        auto caller = peer_handshake::of_caller(members_key, 1, 2, nonce_of('c'));
        auto hello = caller.take_output();
        caller.take(hello);
        CHECK(caller.current_state() == handshake_state::refused);
    }
}

TEST_CASE("An attacker cannot make a watchdog node answer its own challenge")
{
    // Node 1 connects to the attacker, who connects back as node 2 and relays all messages.
    auto caller = peer_handshake::of_caller(members_key, 1, 2, nonce_of('a'));
    auto listener = peer_handshake::of_listener(members_key, 1, {1, 2}, nonce_of('b'));
    auto hello = caller.take_output();
    std::swap(hello[6], hello[7]);
    listener.take(hello);
    auto challenge = listener.take_output();
    caller.take(challenge);
    auto proof = caller.take_output();
    REQUIRE_FALSE(proof.empty());
    listener.take(proof);
    CHECK(listener.current_state() == handshake_state::refused);
    CHECK(caller.current_state() == handshake_state::in_progress);
}

TEST_CASE("A peer that uses another protocol is rejected at once, without a reply")
{
    const std::string input =
        GENERATE(as<std::string>{}, "GET / HTTP/1.1\r\n", "p", std::string(1, '\0'),
                 std::string("pgt\xff"), std::string("\0\0\0\x08\x04\xd2\x16\x2f", 8));
    auto sent = input;
    auto listener = peer_handshake::of_listener(members_key, 2, {1, 2}, nonce_of('b'));
    listener.take(sent);
    const bool may_become_a_hello = input == "p";
    CHECK((listener.current_state() == handshake_state::refused) == !may_become_a_hello);
    CHECK(listener.take_output().empty());
}

TEST_CASE("Random bytes never complete a handshake")
{
    std::minstd_rand random{1};
    for (int round = 0; round < 2000; ++round) {
        handshake_pair handshake;
        auto& victim = round % 2 == 0 ? handshake.caller : handshake.listener;
        auto input = round % 4 < 2 ? std::string("pgtM\x01") : std::string();
        input += "hcpwr"[random() % 5];
        for (std::size_t left = random() % 64; left > 0; --left)
            input += static_cast<char>(random());
        victim.take(input);
        CHECK(victim.current_state() != handshake_state::authenticated);
    }
}

TEST_CASE("Signed messages arrive in order, unaltered and once, or the connection ends")
{
    message_signer signer{members_key};
    message_verifier verifier{members_key};
    std::string first;
    std::string second;
    signer.sign(plain_bytes("first"), first);
    signer.sign({}, second);
    SECTION("cut at every byte")
    {
        std::string input;
        int found = 0;
        for (const char each : first + second) {
            input += each;
            const auto message = verifier.open(input);
            REQUIRE(message.has_value());
            if (*message) ++found;
        }
        CHECK(found == 2);
        CHECK(input.empty());
    }
    SECTION("altered anywhere")
    {
        for (std::size_t offset = 0; offset < first.size(); ++offset) {
            auto input = first;
            input[offset] = static_cast<char>(input[offset] ^ 0x10);
            input.resize(100 + watchdog_message::bytes_max);  // enough for a length that has grown
            message_verifier fresh{members_key};
            CHECK(fresh.open(input).has_error());
        }
    }
    SECTION("repeated")
    {
        auto input = first + first;
        CHECK(verifier.open(input).has_value());
        CHECK(verifier.open(input).error().cause == "message is out of sequence");
    }
    SECTION("one is missing")
    {
        CHECK(verifier.open(second).error().cause == "message is out of sequence");
    }
    SECTION("of another connection")
    {
        message_verifier other{other_key};
        CHECK(other.open(first).has_error());
    }
    SECTION("an oversized message is rejected by its header")
    {
        std::string input{"\x01\x00\x01\x00", 4};
        CHECK(verifier.open(input).error().cause == "message is too long");
    }
    SECTION("a message of the maximum length")
    {
        const std::string longest(watchdog_message::bytes_max, 'x');
        std::string input;
        message_signer fresh{members_key};
        fresh.sign(plain_bytes(longest), input);
        CHECK(plain_text(**verifier.open(input)) == longest);
    }
}
