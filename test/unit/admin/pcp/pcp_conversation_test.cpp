#include "admin/pcp/pcp_conversation.hpp"

#include "protocol/pcp_packet.hpp"

#include <catch2/catch.hpp>

#include <cerrno>

using namespace pgtorii;
using namespace std::string_literals;
using admin::pcp_conversation;
using pcp_step = admin::pcp_conversation::step;

namespace {

/// The contents of pcp.conf, with the hashes of "secret" and "other".
constexpr auto pcp_conf_contents = "pgpool:5ebe2294ecd0e0f08eab7690d2a6ee69\n"
                                   "ann:5ebe2294ecd0e0f08eab7690d2a6ee69\n"
                                   "ann:795f3202b17cb6bc3d4b771d8c6c9eaf\n";

/// A client and the server's side of its conversation.
class pcp_test_client {
public:
    explicit pcp_test_client(std::string file = pcp_conf_contents)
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

    pcp_step send(const std::string& bytes)
    {
        received.clear();
        input_ += bytes;
        return server_.next(input_, received);
    }
    pcp_step send(char type, std::initializer_list<std::string_view> texts)
    {
        std::string packet;
        protocol::add_pcp_packet(packet, type, texts);
        return send(packet);
    }
    pcp_step send_body(char type, std::string_view body)
    {
        std::string packet;
        protocol::add_raw_pcp_packet(packet, type, body);
        return send(packet);
    }
    pcp_step authenticate(std::string_view user, std::string_view hash)
    {
        REQUIRE(send('M', {}) == pcp_step::answer);
        const auto salt = received.substr(5);
        return send('R', {user, protocol::pcp_digest(hash, user, salt)});
    }
    pcp_test_client& log_in()
    {
        REQUIRE(authenticate("pgpool", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::answer);
        return *this;
    }

    const admin::pcp_request& request() const { return server_.request(); }
    bool is_logged_in() const { return server_.is_logged_in(); }
    const std::string& input() const { return input_; }

    std::string received;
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

TEST_CASE("A PCP client authenticates with the salt that it was given")
{
    pcp_test_client client;
    CHECK(client.send('M', {}) == pcp_step::answer);
    CHECK(client.received == "m\0\0\0\x08\x6e\0\x34\xd6"s);
    client.log_in();
    CHECK(client.received == "r\0\0\0\x15"s + "AuthenticationOK\0"s);
    CHECK(client.is_logged_in());

    SECTION("each of a user's passwords in pcp.conf is accepted")
    {
        CHECK(client.authenticate("ann", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::answer);
        CHECK(client.authenticate("ann", "795f3202b17cb6bc3d4b771d8c6c9eaf") == pcp_step::answer);
    }
    SECTION("the file is read at each login")
    {
        CHECK(client.load_count == 1);
    }
}

TEST_CASE("A PCP client that fails to authenticate gets no second attempt")
{
    pcp_test_client client;
    constexpr auto detail = "username and/or password does not match";
    SECTION("a wrong password")
    {
        CHECK(client.authenticate("pgpool", "795f3202b17cb6bc3d4b771d8c6c9eaf") == pcp_step::deny);
        CHECK(client.received ==
              error_packet("FATAL", "authentication failed for user \"pgpool\"", detail));
    }
    SECTION("an unknown user")
    {
        CHECK(client.authenticate("eve", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::deny);
    }
    SECTION("no name")
    {
        client.send('M', {});
        CHECK(client.send('R', {"", ""}) == pcp_step::deny);
    }
    SECTION("an empty answer")
    {
        client.send('M', {});
        CHECK(client.send('R', {"pgpool", ""}) == pcp_step::deny);
    }
    SECTION("an answer without a salt")
    {
        CHECK(client.send('R', {"pgpool", "d5ee9f08fa1679790beef769df9128e4"}) == pcp_step::refuse);
        CHECK(client.received == error_packet("FATAL", "authentication failed", detail));
        CHECK(client.load_count == 0);
    }
    SECTION("half an answer")
    {
        client.send('M', {});
        CHECK(client.send_body('R', "pgpool") == pcp_step::refuse);
    }
    SECTION("a command first")
    {
        CHECK(client.send('L', {}) == pcp_step::refuse);
        CHECK(client.received == error_packet("FATAL",
                                              "authentication failed for new PCP connection",
                                              "connection not authorized"));
    }
    SECTION("a termination request first")
    {
        CHECK(client.send('X', {}) == pcp_step::refuse);
    }
    CHECK_FALSE(client.is_logged_in());
}

TEST_CASE("A salt serves for one login")
{
    pcp_test_client client;
    client.send('M', {});
    const auto answer = protocol::pcp_digest("5ebe2294ecd0e0f08eab7690d2a6ee69", "pgpool",
                                             client.received.substr(5));
    CHECK(client.send('R', {"pgpool", answer}) == pcp_step::answer);
    CHECK(client.send('R', {"pgpool", answer}) == pcp_step::refuse);
}

TEST_CASE("A PCP client learns that pcp.conf can't be read")
{
    pcp_test_client client{"gone"};
    CHECK(client.authenticate("pgpool", "5ebe2294ecd0e0f08eab7690d2a6ee69") == pcp_step::refuse);
    CHECK(client.received == error_packet("FATAL", "failed to authenticate PCP user",
                                          "could not open /etc/pcp.conf. reason: No such file or "
                                          "directory"));
}

TEST_CASE("PCP commands come with their arguments")
{
    pcp_test_client client;
    client.log_in();
    CHECK(client.send('I', {"-1"}) == pcp_step::command);
    CHECK(client.request().letter == 'I');
    CHECK(client.request().number == -1);
    CHECK(client.send('A', {"client_min_messages", "log"}) == pcp_step::command);
    CHECK(client.request().text == "client_min_messages");
    CHECK(client.request().value == "log");
    CHECK(client.send_body('T', "f") == pcp_step::command);
    CHECK(client.request().option == 'f');
    CHECK(client.send_body('J', "12 \0s"s) == pcp_step::command);
    CHECK(client.request().number == 12);
    CHECK(client.request().option == 's');
    CHECK(client.send_body('j', "1 \0"s) == pcp_step::command);
    CHECK(client.request().option == 'n');
    CHECK(client.send('X', {}) == pcp_step::disconnect);
}

TEST_CASE("PCP packets may come in pieces, or several at once")
{
    pcp_test_client client;
    client.log_in();
    const auto packet = "H\0\0\0\x06"s + "3\0"s;
    for (const char byte : packet.substr(0, 6)) {
        CHECK(client.send(std::string{byte}) == pcp_step::wait);
        CHECK(client.received.empty());
    }
    CHECK(client.send(packet.substr(6) + packet + "L\0\0"s) == pcp_step::command);
    CHECK(client.request().number == 3);
    CHECK(client.send("") == pcp_step::command);
    CHECK(client.send("") == pcp_step::wait);
    CHECK(client.input() == "L\0\0"s);
}

TEST_CASE("An invalid PCP packet ends the connection")
{
    pcp_test_client client;
    SECTION("a length that Pgpool-II refuses")
    {
        CHECK(client.send("M\0\0\1\4"s) == pcp_step::refuse);
        CHECK(client.received ==
              error_packet("FATAL", "invalid PCP packet", "incorrect packet length (260)"));
    }
    SECTION("a negative length")
    {
        CHECK(client.send("M\xff\xff\xff\xff"s) == pcp_step::refuse);
        CHECK(client.received ==
              error_packet("FATAL", "invalid PCP packet", "incorrect packet length (-1)"));
    }
    SECTION("the start of a PostgreSQL client")
    {
        CHECK(client.send("\0\0\0\x08\x04\xd2\x16\x2f"s) == pcp_step::refuse);
    }
    SECTION("an unknown letter")
    {
        client.log_in();
        CHECK(client.send('Q', {"SELECT 1"}) == pcp_step::refuse);
        CHECK(client.received ==
              error_packet("FATAL", "PCP processing request", "unknown PCP packet type \"Q\""));
    }
    SECTION("a node that is no number: Pgpool-II would detach node 0")
    {
        client.log_in();
        CHECK(client.send('D', {"one"}) == pcp_step::refuse);
    }
    SECTION("no node at all")
    {
        client.log_in();
        CHECK(client.send('D', {}) == pcp_step::refuse);
    }
}
