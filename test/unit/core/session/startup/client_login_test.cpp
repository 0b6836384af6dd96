// Whole logins, from a client's first packet to its first ReadyForQuery or its rejection.

#include "core/base/clock.hpp"
#include "protocol/authentication.hpp"
#include "protocol/scram_client.hpp"
#include "test/unit/config/memory_files.hpp"
#include "test/unit/core/session/model_backend.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <array>
#include <chrono>
#include <list>
#include <string>
#include <sys/socket.h>
#include <thread>

namespace pgtorii::core::login_test {
namespace {

using namespace std::literals;
using messages = protocol::message_buffer;

constexpr auto remote_host = "192.0.2.1";
constexpr auto accepted = "R(ok) S K Z";
constexpr auto wrong_password = "E(28P01 password authentication failed for user \"ann\") .";

messages bytes(std::string_view text)
{
    return messages{}.raw(std::as_bytes(std::span{text}));
}
messages hello(std::string_view user = "ann", std::string_view database = "shop",
               const protocol::startup_parameters& parameters = {})
{
    return messages{}.startup_message(user, database, parameters);
}
std::string rejection(std::string_view sqlstate, std::string_view message)
{
    return fmt::format("E({} {}) .", sqlstate, message);
}

/// A socket through which the test acts as a client or as a server. Unlike `peer`, it can read
/// the packets that precede a login, which have no type.
class endpoint {
public:
    explicit endpoint(int socket) : socket_(socket) {}

    void send(const messages& sent) const
    {
        (void)::send(socket_.get(), sent.bytes().data(), sent.size(), MSG_NOSIGNAL);
    }
    /// Takes the bytes that have arrived.
    std::string take_bytes()
    {
        std::array<char, 8192> buffer;
        std::string all;
        for (;;) {
            const auto count = ::recv(socket_.get(), buffer.data(), buffer.size(), MSG_DONTWAIT);
            is_closed = count == 0 || (count < 0 && errno != EAGAIN);
            if (count <= 0) return all;
            all.append(buffer.data(), static_cast<std::size_t>(count));
        }
    }
    /// Takes the messages that have arrived, and describes them. "." is the end of the connection.
    std::string take_messages()
    {
        const auto all = take_bytes();
        std::string text;
        for (auto rest = std::as_bytes(std::span{all}); !rest.empty();) {
            const auto message = protocol::whole_message(rest);
            REQUIRE(message);
            text += describe(message->type, protocol::as_text(message->body)) + ' ';
            rest = rest.subspan(message->whole.size());
        }
        return is_closed ? text + '.' : text.substr(0, text.size() - 1);
    }

    std::string challenge;  ///< The data of the last authentication request that had any.
    bool is_closed = false;

private:
    std::string describe(char type, std::string_view body)
    {
        const auto field = [body](char code) {
            const auto rest = body.substr(body.find(std::string{'\0', code}) + 2);
            return rest.substr(0, rest.find('\0'));
        };
        if (type == 'E') return fmt::format("E({} {})", field('C'), field('M'));
        if (type != 'R') return {type};
        if (body.size() > 4) challenge = body.substr(4);
        switch (body[3]) {
        case 0: return "R(ok)";
        case 3: return "R(password)";
        case 5: return "R(md5)";
        case 10: return "R(sasl)";
        case 11: return "R(continue)";
        case 12: return "R(final)";
        default: return "R";
        }
    }

    runtime::descriptor socket_;
};

/// A connection that the primary has accepted. A model answers the queries after the login.
struct server_end : endpoint {
    server_end(int socket, model::database& data) : endpoint(socket), process(data, role, blocks) {}

    /// Answers the startup message with `greeting`, and then any queries.
    void serve(const messages& greeting)
    {
        const auto input = take_bytes();
        if (input.empty()) return;
        if (startup.empty()) {
            startup = input;
            return send(greeting);
        }
        for (auto rest = std::as_bytes(std::span{input}); !rest.empty();) {
            const auto message = protocol::whole_message(rest).value();
            const auto body = protocol::as_text(message.body);
            if (message.type == 'p')
                responses += body;
            else if (message.type != 'X' && process.take(message.type, body))
                send(messages{}.raw(process.take_replies()));
            rest = rest.subspan(message.whole.size());
        }
    }

    std::string startup;
    std::string responses;  ///< The bodies of the responses to authentication requests.
    model::role role = model::role::primary;
    bool blocks = false;
    model::backend process;
};

enum class stored : std::uint8_t { nothing, password, md5, verifier };

/// A worker on the test's thread, with a virtual clock and a primary that the test plays.
class login_fixture : virtual_clock, worker_fixture {
public:
    /// `hba` is the text of pool_hba.conf, which is off if that is empty. `entry` is the form in
    /// which pool_passwd has the password "secret" of user "ann".
    explicit login_fixture(const std::string& parameters = {}, const std::string& hba = {},
                           stored entry = stored::nothing)
        : worker_fixture(settings_of(parameters, !hba.empty()), 1, 4)
    {
        auto rules = std::make_shared<login_rules>();
        rules->installation_secret = std::string(32, 'x');
        auto loaded = config::load_pool_hba("/hba", false, test::memory_files({{"/hba", hba}}));
        if (!hba.empty()) REQUIRE_FALSE(loaded.has_errors());
        rules->hba = std::move(loaded.rules);
        if (entry != stored::nothing) rules->credentials["ann"] = credential_of(entry);
        worker_.publish(settings_, std::move(rules));
        listen();
    }

    using virtual_clock::advance;
    using worker_fixture::figures_;
    using worker_fixture::services_;

    endpoint& connect(const std::string& host = remote_host)
    {
        std::array<int, 2> ends;
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
        ++worker_.session_count;
        worker_.adopt(runtime::descriptor{ends[1]}, host, 4711);
        return clients_.emplace_back(ends[0]);
    }
    /// Runs the sessions and their key derivations until they wait. Takes 20 ms of virtual time.
    void settle()
    {
        for (int i = 0; i < 20; ++i) {
            advance(1ms);
            loop_.poll_at(clock::now());
            while (!side_threads_.is_idle()) std::this_thread::sleep_for(1ms);
            if (const int socket = ::accept(listener_.get(), nullptr, nullptr); socket >= 0)
                servers.emplace_back(socket, data);
            for (auto& each : servers) each.serve(greeting);
        }
    }
    std::string exchange(endpoint& client, const messages& sent = {})
    {
        client.send(sent);
        settle();
        return client.take_messages();
    }
    /// Logs in as a driver does, and returns all that the client receives.
    std::string log_in(std::string_view password, const messages& startup = hello(),
                       const std::string& host = remote_host)
    {
        auto& client = connect(host);
        auto all = exchange(client, startup);
        if (all == "R(password)") {
            all += ' ' + exchange(client, messages{}.password_message(password));
        } else if (all == "R(md5)") {
            const auto salt = std::as_bytes(std::span{client.challenge}).first<4>();
            const auto response = *protocol::md5_response("ann", password, salt);
            all += ' ' + exchange(client, messages{}.password_message(response));
        } else if (all == "R(sasl)") {
            CHECK(client.challenge == "SCRAM-SHA-256\0\0"s);
            protocol::scram_client scram{password, "nonce"};
            all += ' ' + exchange(client, messages{}.sasl_initial_response("SCRAM-SHA-256",
                                                                           scram.first_message()));
            const auto proof = scram.final_message(client.challenge);
            REQUIRE(proof);
            all += ' ' + exchange(client, messages{}.sasl_response(*proof));
            if (all.contains("R(final)")) CHECK_FALSE(scram.verify(client.challenge));
        }
        return all;
    }
    static messages server_welcome()
    {
        messages out;
        out.authentication_ok().parameter_status("server_version", "15.0");
        return out.backend_key_data(1, std::array<std::byte, 4>{}).ready_for_query('I');
    }
    /// Describes the only session.
    session_facts session()
    {
        std::vector<session_facts> all;
        worker_.for_each_session([&](hosted_session& each) { all.push_back(each.describe()); });
        REQUIRE(all.size() == 1);
        return all.front();
    }

    messages greeting = server_welcome();  ///< The primary's answer to a startup message.
    model::database data;
    std::list<server_end> servers;

private:
    static config::settings settings_of(const std::string& parameters, bool has_hba)
    {
        auto values = settings_without_failover_hold("auth_delay = 0\n" + parameters);
        values.enable_pool_hba = has_hba;
        return values;
    }
    static credential_ptr credential_of(stored entry)
    {
        if (entry == stored::password) return credential::of_password("secret");
        if (entry == stored::md5)
            return credential::of_md5(*protocol::md5_verifier("ann", "secret"));
        return credential::of_verifier(*protocol::scram_verifier::from_password("secret"));
    }
    void listen()
    {
        // An address of only the family makes Linux choose an abstract name.
        const sa_family_t family = AF_UNIX;
        const int socket = listener_.get();
        REQUIRE(::bind(socket, reinterpret_cast<const sockaddr*>(&family), sizeof family) == 0);
        REQUIRE(::listen(socket, 16) == 0);
        ha::socket_address address;
        address.length = address.storage.size();
        REQUIRE(::getsockname(socket, reinterpret_cast<sockaddr*>(address.storage.data()),
                              &address.length) == 0);
        auto next = *view_;
        next.nodes[0].addresses = {address};
        cluster_->publish(std::make_shared<const ha::cluster_view>(std::move(next)));
    }

    runtime::descriptor listener_{::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0)};
    std::list<endpoint> clients_;
};

std::string hba_with(std::string_view method)
{
    return fmt::format("host all all 0.0.0.0/0 {}\n", method);
}

}  // namespace

TEST_CASE("A client is challenged as pool_hba.conf and its stored credential require")
{
    struct row {
        std::string method;
        stored entry;
        std::string challenge;
        bool can_log_in;
    };
    const std::string scram = "R(sasl) R(continue) ";
    for (const auto& each :
         {row{"scram-sha-256", stored::password, scram, true},
          row{"scram-sha-256", stored::verifier, scram, true},
          row{"scram-sha-256", stored::md5, scram, false},
          row{"scram-sha-256", stored::nothing, scram, false},
          row{"md5", stored::password, "R(md5) ", true}, row{"md5", stored::md5, "R(md5) ", true},
          row{"md5", stored::verifier, scram, true}, row{"md5", stored::nothing, "R(md5) ", false},
          row{"password", stored::password, "R(password) ", true},
          row{"password", stored::md5, "R(password) ", true},
          row{"password", stored::verifier, "R(password) ", true}}) {
        CAPTURE(each.method, each.entry);
        login_fixture fixture{"", hba_with(each.method), each.entry};
        const auto refused = each.challenge + wrong_password;
        CHECK(fixture.log_in("guess") == refused);
        CHECK(fixture.servers.empty());
        const auto admitted =
            each.challenge + (each.challenge == scram ? "R(final) " : "") + accepted;
        CHECK(fixture.log_in("secret") == (each.can_log_in ? admitted : refused));
        CHECK(fixture.log_in("guess") == refused);
    }
}

TEST_CASE("The first record of pool_hba.conf that matches decides a login")
{
    login_fixture fixture{"", "host shop bob 0.0.0.0/0 reject\n"
                              "hostssl all all 0.0.0.0/0 trust\n"
                              "host shop all 192.0.2.0/24 trust\n"
                              "local stock all trust\n"};
    const auto no_entry = [](std::string_view host, std::string_view user, std::string_view name) {
        return rejection("28000", fmt::format(R"(no pool_hba.conf entry for host "{}", )"
                                              R"(user "{}", database "{}", SSL off)",
                                              host, user, name));
    };
    CHECK(fixture.log_in("", hello("bob")) == no_entry(remote_host, "bob", "shop"));
    CHECK(fixture.log_in("", hello("ann", "stock")) == no_entry(remote_host, "ann", "stock"));
    CHECK(fixture.log_in("", hello(), "192.0.3.1") == no_entry("192.0.3.1", "ann", "shop"));
    CHECK(fixture.log_in("", hello(), "[local]") == no_entry("[local]", "ann", "shop"));
    CHECK(fixture.log_in("", hello("ann", "shop", {{"replication", "true"}})) ==
          rejection("28000", "no pool_hba.conf entry for replication connection from host "
                             R"("192.0.2.1", user "ann", SSL off)"));
    CHECK(fixture.servers.empty());

    CHECK(fixture.log_in("") == accepted);
    CHECK(fixture.log_in("", hello("ann", "stock"), "[local]") == accepted);
    CHECK(fixture.log_in("", hello("ann", "shop", {{"replication", "database"}})) == accepted);
    CHECK(protocol::startup_value(fixture.servers.back().startup, "replication") == "database");
}

TEST_CASE("A password without a stored credential counts only if a server verifies it")
{
    login_fixture fixture{"", hba_with("password")};
    SECTION("the server requests none")
    {
        CHECK(fixture.log_in("guess") == "R(password) "s + wrong_password);
        CHECK(fixture.log_in("guess") == "R(password) "s + wrong_password);
    }
    SECTION("the server reveals that the role does not exist")
    {
        fixture.greeting = messages{}.error_response(protocol::fatal("28000", "no such role"));
        CHECK(fixture.log_in("guess") == "R(password) "s + wrong_password);
    }
    SECTION("the server requests one")
    {
        fixture.greeting = messages{}.authentication_cleartext_password();
        auto& client = fixture.connect();
        REQUIRE(fixture.exchange(client, hello()) == "R(password)");
        REQUIRE(fixture.exchange(client, messages{}.password_message("typed")).empty());
        CHECK(fixture.servers.back().responses == "typed\0"s);
        fixture.servers.back().send(login_fixture::server_welcome());
        CHECK(fixture.exchange(client) == accepted);
    }
}

TEST_CASE("An invalid response to a challenge ends the login")
{
    struct row {
        std::string method;
        messages response;
        std::string expected;
    };
    const auto violation = [](std::string_view message) { return rejection("08P01", message); };
    const auto unterminated = bytes("p\0\0\0\5x"sv);
    for (const auto& each :
         {row{"password", messages{}.password_message(""),
              rejection("28P01", "empty password returned by client")},
          row{"password", unterminated, violation("invalid password packet size")},
          row{"md5", unterminated, violation("invalid password packet size")},
          row{"md5", bytes("p\x7f\0\0\0"sv), violation("invalid message length")},
          row{"md5", messages{}.query("SELECT 1"),
              violation("expected password response, got message type 81")},
          row{"scram-sha-256", messages{}.query("SELECT 1"),
              violation("expected SASL response, got message type 81")},
          row{"scram-sha-256", unterminated, violation("invalid SASL message")},
          row{"scram-sha-256", messages{}.sasl_initial_response("PLAIN", "n,,n=,r=nonce"),
              violation("client selected an invalid SASL authentication mechanism")}}) {
        CAPTURE(each.method);
        login_fixture fixture{"", hba_with(each.method), stored::password};
        auto& client = fixture.connect();
        REQUIRE(fixture.exchange(client, hello()).starts_with("R("));
        CHECK(fixture.exchange(client, each.response) == each.expected);
        CHECK(fixture.servers.empty());
    }
}

TEST_CASE("A wrong password is reported after auth_delay, and other rejections at once")
{
    login_fixture fixture{"auth_delay = 10s", "host shop all 0.0.0.0/0 md5\n", stored::md5};
    CHECK(fixture.log_in("", hello("ann", "stock")).starts_with("E(28000 "));
    auto& client = fixture.connect();
    REQUIRE(fixture.exchange(client, hello()) == "R(md5)");
    CHECK(fixture.exchange(client, messages{}.password_message("guess")).empty());
    fixture.advance(9s);
    CHECK(fixture.exchange(client).empty());
    fixture.advance(1s);
    CHECK(fixture.exchange(client) == wrong_password);
}

TEST_CASE("authentication_timeout ends only the clients that have not logged in")
{
    login_fixture fixture{"authentication_timeout = 10s",
                          "local all all trust\n" + hba_with("md5")};
    auto& silent = fixture.connect();
    auto& challenged = fixture.connect();
    auto& admitted = fixture.connect("[local]");
    REQUIRE(fixture.exchange(challenged, hello()) == "R(md5)");
    REQUIRE(fixture.exchange(admitted, hello()) == accepted);
    fixture.advance(9s);
    CHECK(fixture.exchange(silent).empty());
    CHECK(fixture.exchange(challenged).empty());
    fixture.advance(1s);
    CHECK(fixture.exchange(silent) == ".");
    CHECK(fixture.exchange(challenged) ==
          rejection("57014", "canceling authentication due to timeout"));
    CHECK(fixture.exchange(admitted).empty());
}

TEST_CASE("Without pool_hba.conf a client uses the method that the server requests")
{
    const auto md5_request = messages{}.authentication_md5_password(std::array<std::byte, 4>{});
    SECTION("pgtorii verifies a stored password itself")
    {
        login_fixture fixture{"", "", stored::password};
        fixture.greeting = md5_request;
        CHECK(fixture.log_in("guess") == "R(md5) "s + wrong_password);
        for (auto& each : fixture.servers) CHECK(each.responses.empty());
        fixture.greeting = login_fixture::server_welcome();
        CHECK(fixture.log_in("secret") == "R(md5) "s + accepted);
    }
    SECTION("allow_clear_text_frontend_auth, unless it requires TLS")
    {
        const bool requires_tls = GENERATE(false, true);
        login_fixture fixture{fmt::format(
            "allow_clear_text_frontend_auth = on\nclear_text_requires_ssl = {}", requires_tls)};
        fixture.greeting = md5_request;
        CHECK(fixture.exchange(fixture.connect(), hello()) ==
              (requires_tls ? "R(md5)" : "R(password)"));
    }
    SECTION("an unknown password is passed through")
    {
        login_fixture fixture;
        fixture.greeting = md5_request;
        auto& client = fixture.connect();
        REQUIRE(fixture.exchange(client, hello()) == "R(md5)");
        CHECK(client.challenge == "\0\0\0\0"s);
        REQUIRE(fixture.exchange(client, messages{}.password_message("md5x")).empty());
        auto& server = fixture.servers.back();
        CHECK(server.responses == "md5x\0"s);
        const bool is_right = GENERATE(false, true);
        server.send(is_right ? login_fixture::server_welcome()
                             : messages{}.error_response(protocol::fatal("28P01", "no")));
        CHECK(fixture.exchange(client) == (is_right ? accepted : "E(28P01 no) ."));
        // That login proves nothing about the next client.
        CHECK(fixture.exchange(fixture.connect(), hello()) == "R(md5)");
    }
    SECTION("channel binding is not passed through")
    {
        login_fixture fixture;
        fixture.greeting =
            messages{}.authentication_sasl(std::array{"SCRAM-SHA-256-PLUS"sv, "SCRAM-SHA-256"sv});
        auto& client = fixture.connect();
        REQUIRE(fixture.exchange(client, hello()) == "R(sasl)");
        CHECK(client.challenge == "SCRAM-SHA-256\0\0"s);
    }
}

TEST_CASE("A database that is not allowed is refused after pool_hba.conf has been applied")
{
    const auto no_database = rejection("3D000", "no such database: shop");
    login_fixture fixture{"denied_database_list = 'shop'", hba_with("md5"), stored::md5};
    CHECK(fixture.log_in("guess") == "R(md5) "s + wrong_password);
    CHECK(fixture.log_in("secret") == "R(md5) " + no_database);
    CHECK(fixture.servers.empty());
}

TEST_CASE("A client authenticates as itself, and reaches the server under the mapped names")
{
    login_fixture fixture{"database_alias_list = 'shop:shop_v2'\nserver_user_list = 'shop:clerk'",
                          "", stored::md5};
    CHECK(fixture.log_in("guess") == "R(md5) "s + wrong_password);
    CHECK(fixture.servers.empty());
    SECTION("the server accepts the server user")
    {
        REQUIRE(fixture.log_in("secret") == "R(md5) "s + accepted);
        CHECK(fixture.servers.front().startup == protocol::startup_packet("clerk", "shop_v2", {}));
        const auto facts = fixture.session();
        CHECK(fmt::format("{} {} {} {}", facts.login_user, facts.login_database, facts.user,
                          facts.database) == "ann shop clerk shop_v2");
    }
    SECTION("the client is not asked for the password of the server user")
    {
        fixture.greeting = messages{}.authentication_cleartext_password();
        CHECK(fixture.log_in("secret") ==
              "R(md5) " + rejection("28000", R"(server login failed for database "shop")"));
    }
}

TEST_CASE("The console admits only listed users who have authenticated")
{
    const std::string list = GENERATE("admin_users", "stats_users");
    const bool is_listed = GENERATE(true, false);
    login_fixture fixture{
        fmt::format("console_database = 'console'\n{} = '{}'", list, is_listed ? "ann" : "bob"), "",
        stored::md5};
    CHECK(fixture.log_in("guess", hello("ann", "console")) == "R(md5) "s + wrong_password);
    CHECK(fixture.log_in("secret", hello("ann", "console")) ==
          (is_listed ? "R(md5) R(ok) S S S S S S S S K Z" : "R(md5) E(42501 not allowed) ."));
    CHECK(fixture.servers.empty());
}

TEST_CASE("The console rejects a password that nothing can verify")
{
    login_fixture fixture{"console_database = 'console'\nadmin_users = 'ann'",
                          hba_with("password")};
    CHECK(fixture.log_in("guess", hello("ann", "console")) == "R(password) "s + wrong_password);
}

TEST_CASE("A client beyond a connection limit is refused until another one leaves")
{
    const auto [parameter, limit, message] = GENERATE(table<std::string, client_limit, std::string>(
        {{"max_client_connections = 1", client_limit::total, "sorry, too many clients already"},
         {"user_client_limit_list = 'ann:1'", client_limit::user,
          R"(too many connections for role "ann")"},
         {"database_client_limit_list = 'shop:1'", client_limit::database,
          R"(too many connections for database "shop")"}}));
    login_fixture fixture{parameter};
    auto& first = fixture.connect();
    REQUIRE(fixture.exchange(first, hello()) == accepted);
    CHECK(fixture.log_in("") == rejection("53300", message));
    CHECK(fixture.figures_.rejected_count(limit) == 1);
    CHECK(fixture.services_.client_count == 1);
    CHECK(fixture.exchange(first, messages{}.terminate()) == ".");
    CHECK(fixture.log_in("") == accepted);
}

TEST_CASE("A stalled login gives the last client slot to a new client")
{
    login_fixture fixture{"max_client_connections = 1", hba_with("md5"), stored::md5};
    const auto too_many = rejection("53300", "sorry, too many clients already");
    auto& stalled = fixture.connect();
    REQUIRE(fixture.exchange(stalled, hello()) == "R(md5)");
    CHECK(fixture.log_in("secret") == too_many);
    fixture.advance(1s);
    CHECK(fixture.log_in("secret") == "R(md5) "s + accepted);
    CHECK(fixture.exchange(stalled) == too_many);
    fixture.advance(2s);
    CHECK(fixture.log_in("secret") == too_many);
}

TEST_CASE("An invalid first packet is refused as PostgreSQL refuses it")
{
    login_fixture fixture;
    CHECK(fixture.log_in("", bytes("\0\0\0\3"sv)) == ".");
    CHECK(fixture.log_in("", bytes("GET / HTTP/1.1\r\n")) == ".");
    CHECK(fixture.log_in("", bytes("\x16\3\1\0\1x"sv)) == ".");  // TLS without SSLRequest
    CHECK(fixture.log_in("", hello("")) ==
          rejection("28000", "no PostgreSQL user name specified in startup packet"));
    CHECK(fixture.log_in("", messages{}.startup_message("ann", "shop", {}, 4 << 16)) ==
          rejection("0A000", "unsupported frontend protocol 4.0: server supports 3.0 to 3.2"));

    auto& old_client = fixture.connect();
    old_client.send(messages{}.startup_message("ann", "shop", {}, 2 << 16));
    fixture.settle();
    CHECK(old_client.take_bytes().starts_with("EFATAL:  unsupported frontend protocol 2.0"));
    CHECK(old_client.is_closed);
    CHECK(fixture.services_.client_count == 0);
}

TEST_CASE("A login continues after encryption or a protocol extension has been declined")
{
    login_fixture fixture;
    auto& client = fixture.connect();
    for (const auto& request : {messages{}.gssenc_request(), messages{}.ssl_request()}) {
        client.send(request);
        fixture.settle();
        CHECK(client.take_bytes() == "N");
    }
    CHECK(fixture.exchange(client, hello("ann", "shop", {{"_pq_.x", "1"}})) == "v "s + accepted);
}

TEST_CASE("A client that connects during a shutdown is refused")
{
    login_fixture fixture;
    fixture.services_.refuses_logins = true;
    CHECK(fixture.log_in("") == rejection("57P03", "the database system is shutting down"));
}

TEST_CASE("Only a load balancer can name the client's address in a PROXY header")
{
    login_fixture fixture{"proxy_protocol_networks = '192.0.2.0/24'",
                          "host all all 198.51.100.7/32 trust\n"};
    const auto header = "PROXY TCP4 198.51.100.7 192.0.2.9 1234 5432\r\n"sv;
    const auto required = rejection("08P01", "PROXY protocol header is required");
    const auto count = [&](proxy_header_result what) { return fixture.figures_.count_of(what); };

    CHECK(fixture.log_in("", bytes(header).raw(hello().bytes()), "192.0.3.1") == ".");
    CHECK(count(proxy_header_result::unexpected) == 1);
    CHECK(fixture.log_in("", bytes("PROXY TCP4 x\r\n").raw(hello().bytes())) == ".");
    CHECK(count(proxy_header_result::invalid) == 1);
    CHECK(fixture.log_in("") == required);
    CHECK(fixture.log_in("", messages{}.cancel_request(1, std::array<std::byte, 4>{})) == required);
    CHECK(count(proxy_header_result::missing) == 2);
    CHECK(fixture.log_in("", bytes("PROXY UNKNOWN\r\n").raw(hello().bytes()))
              .starts_with(R"(E(28000 no pool_hba.conf entry for host "192.0.2.1")"));
    CHECK(count(proxy_header_result::local) == 1);

    auto& client = fixture.connect();
    CHECK(fixture.exchange(client, bytes(header.substr(0, 20))).empty());
    REQUIRE(fixture.exchange(client, bytes(header.substr(20)).raw(hello().bytes())) == accepted);
    CHECK(count(proxy_header_result::proxied) == 1);
    CHECK(fixture.session().client_host == "198.51.100.7");
    CHECK(fixture.session().client_port == 1234);
}

}  // namespace pgtorii::core::login_test
