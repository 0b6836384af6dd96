#include "admin/pcp/pcp_conversation.hpp"

#include "protocol/pcp_packet.hpp"

#include <catch2/catch.hpp>

#include <cerrno>

using namespace pgtorii;
using namespace std::string_literals;
using admin::pcp_conversation;
using pcp_step = admin::pcp_conversation::step;

namespace {

/// Those of pcp.conf, by the hashes of "secret" and "other".
constexpr auto users = "pgpool:5ebe2294ecd0e0f08eab7690d2a6ee69\n"
                       "ann:5ebe2294ecd0e0f08eab7690d2a6ee69\n"
                       "ann:795f3202b17cb6bc3d4b771d8c6c9eaf\n";

/// A client and the server's side of its conversation.
class pcp_guest {
public:
    explicit pcp_guest(std::string file = users)
        : server_({.load_users =
                       [this] {
                           ++load_count;
                           auto outcome = config::load_pcp_conf_text("pcp.conf", file_);
                           if (file_ == "gone") outcome.failure = ENOENT;
                           return outcome;
                       },
                   .make_salt = [] { return pcp_conversation::salt{'\x6e', '\0', '\x34', '\xd6'}; },
                   .users_file = "/etc/pcp.conf"}),
          file_(std::move(file))
    {
    }

    pcp_step say(const std::string& bytes)
    {
        heard.clear();
        input_ += bytes;
        return server_.next(input_, heard);
    }
    pcp_step say(char type, std::initializer_list<std::string_view> texts)
    {
        std::string packet;
        protocol::add_pcp_packet(packet, type, texts);
        return say(packet);
    }
    pcp_step say_of(char type, std::string_view body)
    {
        std::string packet;
        protocol::add_pcp_packet_of(packet, type, body);
        return say(packet);
    }
    pcp_step prove(std::string_view user, std::string_view hash)
    {
        REQUIRE(say('M', {}) == pcp_step::answer);
        const auto salt = heard.substr(5);
        return say('R', {user, protocol::pcp_digest(hash, user, salt)});
    }
    pcp_guest& log_in()
    {
        REQUIRE(prove("pgpool", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::answer);
        return *this;
    }

    const admin::pcp_request& request() const { return server_.request(); }
    bool is_logged_in() const { return server_.is_logged_in(); }
    const std::string& input() const { return input_; }

    std::string heard;
    int load_count = 0;

private:
    pcp_conversation server_;
    std::string input_;
    std::string file_;
};

std::string error_packet(const std::string& severity, const std::string& message,
                         const std::string& detail)
{
    std::string made;
    protocol::add_pcp_packet(made, 'E',
                             {"S" + severity, "CXX000", "M" + message, "D" + detail, ""});
    return made;
}

}  // namespace

TEST_CASE("A PCP client proves its password by the salt that it was given")
{
    pcp_guest client;
    CHECK(client.say('M', {}) == pcp_step::answer);
    CHECK(client.heard == "m\0\0\0\x08\x6e\0\x34\xd6"s);
    client.log_in();
    CHECK(client.heard == "r\0\0\0\x15"s + "AuthenticationOK\0"s);
    CHECK(client.is_logged_in());

    SECTION("any password of pcp.conf lets its user in")
    {
        CHECK(client.prove("ann", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::answer);
        CHECK(client.prove("ann", "795f3202b17cb6bc3d4b771d8c6c9eaf") == pcp_step::answer);
    }
    SECTION("the file is read at each login")
    {
        CHECK(client.load_count == 1);
    }
}

TEST_CASE("A PCP client that is not who it says gets no second try")
{
    pcp_guest client;
    constexpr auto detail = "username and/or password does not match";
    SECTION("a wrong password")
    {
        CHECK(client.prove("pgpool", "795f3202b17cb6bc3d4b771d8c6c9eaf") == pcp_step::deny);
        CHECK(client.heard ==
              error_packet("FATAL", "authentication failed for user \"pgpool\"", detail));
    }
    SECTION("an unknown user")
    {
        CHECK(client.prove("eve", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::deny);
    }
    SECTION("no name")
    {
        client.say('M', {});
        CHECK(client.say('R', {"", ""}) == pcp_step::deny);
    }
    SECTION("an empty answer")
    {
        client.say('M', {});
        CHECK(client.say('R', {"pgpool", ""}) == pcp_step::deny);
    }
    SECTION("an answer without a salt")
    {
        CHECK(client.say('R', {"pgpool", "d5ee9f08fa1679790beef769df9128e4"}) == pcp_step::refuse);
        CHECK(client.heard == error_packet("FATAL", "authentication failed", detail));
        CHECK(client.load_count == 0);
    }
    SECTION("half an answer")
    {
        client.say('M', {});
        CHECK(client.say_of('R', "pgpool") == pcp_step::refuse);
    }
    SECTION("a command first")
    {
        CHECK(client.say('L', {}) == pcp_step::refuse);
        CHECK(client.heard == error_packet("FATAL", "authentication failed for new PCP connection",
                                           "connection not authorized"));
    }
    SECTION("a goodbye first")
    {
        CHECK(client.say('X', {}) == pcp_step::refuse);
    }
    CHECK_FALSE(client.is_logged_in());
}

TEST_CASE("A salt serves for one login")
{
    pcp_guest client;
    client.say('M', {});
    const auto answer =
        protocol::pcp_digest("5ebe2294ecd0e0f08eab7690d2a6ee69", "pgpool", client.heard.substr(5));
    CHECK(client.say('R', {"pgpool", answer}) == pcp_step::answer);
    CHECK(client.say('R', {"pgpool", answer}) == pcp_step::refuse);
}

TEST_CASE("A PCP client learns that pcp.conf can't be read")
{
    pcp_guest client{"gone"};
    CHECK(client.prove("pgpool", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::refuse);
    CHECK(client.heard == error_packet("FATAL", "failed to authenticate PCP user",
                                       "could not open /etc/pcp.conf. reason: No such file or "
                                       "directory"));
}

TEST_CASE("PCP commands come with their arguments")
{
    pcp_guest client;
    client.log_in();
    CHECK(client.say('I', {"-1"}) == pcp_step::command);
    CHECK(client.request().letter == 'I');
    CHECK(client.request().number == -1);
    CHECK(client.say('A', {"client_min_messages", "log"}) == pcp_step::command);
    CHECK(client.request().text == "client_min_messages");
    CHECK(client.request().value == "log");
    CHECK(client.say_of('T', "f") == pcp_step::command);
    CHECK(client.request().option == 'f');
    CHECK(client.say_of('J', "12 \0s"s) == pcp_step::command);
    CHECK(client.request().number == 12);
    CHECK(client.request().option == 's');
    CHECK(client.say_of('j', "1 \0"s) == pcp_step::command);
    CHECK(client.request().option == 'n');
    CHECK(client.say('X', {}) == pcp_step::leave);
}

TEST_CASE("PCP packets may come in pieces, or several at once")
{
    pcp_guest client;
    client.log_in();
    const auto packet = "H\0\0\0\x06"s + "3\0"s;
    for (const char byte : packet.substr(0, 6)) {
        CHECK(client.say(std::string{byte}) == pcp_step::wait);
        CHECK(client.heard.empty());
    }
    CHECK(client.say(packet.substr(6) + packet + "L\0\0"s) == pcp_step::command);
    CHECK(client.request().number == 3);
    CHECK(client.say("") == pcp_step::command);
    CHECK(client.say("") == pcp_step::wait);
    CHECK(client.input() == "L\0\0"s);
}

TEST_CASE("What is no PCP ends the conversation")
{
    pcp_guest client;
    SECTION("a length that Pgpool-II refuses")
    {
        CHECK(client.say("M\0\0\1\4"s) == pcp_step::refuse);
        CHECK(client.heard ==
              error_packet("FATAL", "invalid PCP packet", "incorrect packet length (260)"));
    }
    SECTION("a negative length")
    {
        CHECK(client.say("M\xff\xff\xff\xff"s) == pcp_step::refuse);
        CHECK(client.heard ==
              error_packet("FATAL", "invalid PCP packet", "incorrect packet length (-1)"));
    }
    SECTION("the start of a PostgreSQL client")
    {
        CHECK(client.say("\0\0\0\x08\x04\xd2\x16\x2f"s) == pcp_step::refuse);
    }
    SECTION("an unknown letter")
    {
        client.log_in();
        CHECK(client.say('Q', {"SELECT 1"}) == pcp_step::refuse);
        CHECK(client.heard ==
              error_packet("FATAL", "PCP processing request", "unknown PCP packet type \"Q\""));
    }
    SECTION("a node that is no number: Pgpool-II would detach node 0")
    {
        client.log_in();
        CHECK(client.say('D', {"one"}) == pcp_step::refuse);
    }
    SECTION("no node at all")
    {
        client.log_in();
        CHECK(client.say('D', {}) == pcp_step::refuse);
    }
}
