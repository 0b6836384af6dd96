#include "core/login/ldap_check.hpp"

#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <arpa/inet.h>
#include <array>
#include <csignal>
#include <cstdlib>
#include <future>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <thread>
#include <tuple>
#include <unistd.h>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace std::chrono_literals;
using pgtorii::test::temporary_directory;
using pgtorii::test::write_file;

namespace {

constexpr auto limit = 30s;

/// A socket on a loopback port of its own, which accepts nobody by itself.
class silent_server {
public:
    silent_server()
    {
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_addr.s_addr = ::htonl(INADDR_LOOPBACK);
        auto* const any = reinterpret_cast<sockaddr*>(&address);
        socklen_t size = sizeof address;
        REQUIRE(::bind(socket_, any, size) == 0);
        REQUIRE(::listen(socket_, 8) == 0);
        REQUIRE(::getsockname(socket_, any, &size) == 0);
        port_ = ::ntohs(address.sin_port);
    }
    ~silent_server() { ::close(socket_); }
    silent_server(const silent_server&) = delete;
    silent_server& operator=(const silent_server&) = delete;

    std::uint16_t port() const { return port_; }
    int next() const { return ::accept4(socket_, nullptr, nullptr, SOCK_CLOEXEC); }

private:
    int socket_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    std::uint16_t port_ = 0;
};

/// Lets the next client in, whoever it says that it is, and gives the name. All lengths in these
/// messages are below 128, so they take a byte each. For a thread of its own, which may assert
/// nothing. Source: RFC 4511, Bind Operation.
std::string name_of_next_login(const silent_server& at)
{
    const int client = at.next();
    std::array<char, 256> got{};
    const auto size = ::read(client, got.data(), got.size());
    constexpr std::size_t name_at = 11;  // behind the heads, the message's number and the version
    if (size <= static_cast<ssize_t>(name_at)) return "(no login)";
    const std::string name{got.data() + name_at + 1, static_cast<std::size_t>(got[name_at])};
    const std::array<char, 14> success{0x30, 0x0c, 0x02, 0x01, got[4], 0x61, 0x07,
                                       0x0a, 0x01, 0x00, 0x04, 0x00,   0x04, 0x00};
    if (::write(client, success.data(), success.size()) != ssize_t{success.size()})
        return "(nobody waits for the answer)";
    while (::read(client, got.data(), got.size()) > 0) {
    }
    ::close(client);
    return name;
}

std::uint16_t free_port()
{
    return silent_server{}.port();
}

void run(const std::string& command)
{
    INFO(command);
    REQUIRE(std::system(command.c_str()) == 0);
}

/// A real slapd with a few people in it, with TLS by a certificate of an authority of its own.
class people {
public:
    people()
    {
        const auto home = directory_.path().string();
        run(fmt::format(
            "cd {} && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
            "-days 2 -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1 "
            "-keyout key -out certificate 2>log",
            home));
        write_file(directory_ / "conf",
                   fmt::format("include /etc/ldap/schema/core.schema\n"
                               "include /etc/ldap/schema/cosine.schema\n"
                               "include /etc/ldap/schema/inetorgperson.schema\n"
                               "modulepath /usr/lib/ldap\nmoduleload back_mdb\n"
                               "TLSCertificateFile {0}/certificate\nTLSCertificateKeyFile {0}/key\n"
                               "allow bind_anon_cred bind_anon_dn\n"
                               "database mdb\nsuffix dc=example\nrootdn cn=root,dc=example\n"
                               "rootpw rootsecret\ndirectory {0}/data\n"
                               "access to attrs=userPassword by anonymous auth by * none\n"
                               "access to dn.subtree=ou=closed,dc=example by dn.exact="
                               "\"uid=alice,ou=people,dc=example\" read by anonymous auth\n"
                               "access to * by * read\n",
                               home));
        std::string entries = "dn: dc=example\nobjectClass: domain\ndc: example\n\n";
        for (const auto* unit : {"people", "twins", "closed"})
            entries += fmt::format("dn: ou={0},dc=example\nobjectClass: organizationalUnit\n"
                                   "ou: {0}\n\n",
                                   unit);
        for (const auto& [name, unit] : {std::pair{"alice", "people"},
                                         {"star*", "people"},
                                         {"a\\2cb", "people"},
                                         {"twin", "people"},
                                         {"twin", "twins"},
                                         {"hidden", "closed"}})
            entries += fmt::format("dn: uid={0},ou={1},dc=example\nobjectClass: inetOrgPerson\n"
                                   "cn: x\nsn: x\nuserPassword: secret\n\n",
                                   name, unit);
        write_file(directory_ / "entries", entries);
        run(fmt::format(
            "mkdir {0}/data && /usr/sbin/slapadd -f {0}/conf -l {0}/entries >{0}/log 2>&1", home));
        const auto urls = fmt::format(
            "ldap://127.0.0.1:{0} ldaps://127.0.0.1:{1} ldap://127.0.0.2:{0}", port, tls_port);
        const auto conf = home + "/conf";
        process_ = ::fork();
        if (process_ == 0) {
            ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // a test that crashes has no destructors
            // With a log level, even an empty one, it stays in the foreground and is our child.
            ::execl("/usr/sbin/slapd", "slapd", "-d", "0", "-f", conf.c_str(), "-h", urls.c_str(),
                    nullptr);
            ::_exit(127);
        }
        // The library reads it when it is used for the first time.
        ::setenv("LDAPTLS_CACERT", (home + "/certificate").c_str(), 1);
        config::ldap_options plain = options();
        plain.prefix = "uid=";
        plain.suffix = ",ou=people,dc=example";
        const auto give_up = std::chrono::steady_clock::now() + 60s;
        while (!check_by_ldap(plain, "alice", "secret", limit).is_right) {
            REQUIRE(::waitpid(process_, nullptr, WNOHANG) == 0);
            REQUIRE(std::chrono::steady_clock::now() < give_up);
            std::this_thread::sleep_for(20ms);
        }
    }
    ~people()
    {
        ::kill(process_, SIGTERM);
        ::waitpid(process_, nullptr, 0);
    }
    people(const people&) = delete;
    people& operator=(const people&) = delete;

    config::ldap_options options() const
    {
        config::ldap_options made;
        made.server = "127.0.0.1";
        made.port = port;
        return made;
    }

    const std::uint16_t port = free_port();
    const std::uint16_t tls_port = free_port();

private:
    temporary_directory directory_;
    pid_t process_ = -1;
};

/// One for all cases: it takes longer to start than all of them.
people& directory()
{
    static people one;
    return one;
}

config::ldap_options by_name()
{
    auto made = directory().options();
    made.prefix = "uid=";
    made.suffix = ",ou=people,dc=example";
    return made;
}

config::ldap_options by_search()
{
    auto made = directory().options();
    made.base_name = "dc=example";
    return made;
}

bool is_right(const config::ldap_options& options, std::string_view user,
              std::string_view password = "secret")
{
    const auto verdict = check_by_ldap(options, user, password, limit);
    UNSCOPED_INFO(user << ": " << verdict.reason);
    CHECK(verdict.is_right == verdict.reason.empty());
    return verdict.is_right;
}

}  // namespace

TEST_CASE("A user logs in at the directory by a name made of his")
{
    auto options = by_name();
    CHECK(is_right(options, "alice"));
    CHECK_FALSE(is_right(options, "alice", "wrong"));
    CHECK_FALSE(is_right(options, "nobody"));
    SECTION("which is a piece of a distinguished name there, and written as one")
    {
        CHECK(is_right(options, "a\\,b"));
        CHECK_FALSE(is_right(options, "a,b"));
        options.suffix = ",dc=example";
        CHECK(is_right(options, "alice,ou=people"));
    }
}

TEST_CASE("Prefix, name and suffix reach the directory as they are")
{
    const auto [prefix, user, suffix] =
        GENERATE(std::tuple{"", "alice", "@corp.example"}, std::tuple{"CORP\\", "alice", ""},
                 std::tuple{"CORP\\", "Alice van Dam", ""}, std::tuple{"", "CORP\\alice", ""},
                 std::tuple{"uid=", " #a+b;<c>=\"d\" ", ",dc=example"});
    const silent_server socket;
    auto asked = std::async(std::launch::async, [&] { return name_of_next_login(socket); });
    config::ldap_options options;
    options.server = "127.0.0.1";
    options.port = socket.port();
    options.prefix = prefix;
    options.suffix = suffix;
    CHECK(check_by_ldap(options, user, "secret", limit).is_right);
    CHECK(asked.get() == std::string{prefix} + user + suffix);
}

TEST_CASE("A user is searched for, and logs in by the name of his entry")
{
    auto options = by_search();
    CHECK(is_right(options, "alice"));
    CHECK_FALSE(is_right(options, "alice", "wrong"));
    CHECK_FALSE(is_right(options, "nobody"));
    CHECK_FALSE(is_right(options, "twin"));  // two entries
    SECTION("below a base, as deep as the scope says")
    {
        options.base_name = "ou=people,dc=example";
        CHECK(is_right(options, "twin"));
        options.scope = config::ldap_scope::one;
        CHECK(is_right(options, "twin"));
        options.base_name = "dc=example";
        CHECK_FALSE(is_right(options, "alice"));
        options.scope = config::ldap_scope::base;
        options.base_name = "uid=alice,ou=people,dc=example";
        CHECK(is_right(options, "alice"));
        CHECK_FALSE(is_right(options, "twin"));
    }
    SECTION("by an attribute or a filter")
    {
        options.search_attribute = "cn";
        CHECK_FALSE(is_right(options, "alice"));
        options.search_attribute.clear();
        options.search_filter = "(&(|(uid=$username)(mail=$username))(sn=x))";
        CHECK(is_right(options, "alice"));
        options.search_filter = "(&(uid=$username)(sn=y))";
        CHECK_FALSE(is_right(options, "alice"));
        options.search_filter = "((";
        CHECK_FALSE(is_right(options, "alice"));
    }
    SECTION("in which no character of his name has a meaning")
    {
        CHECK(is_right(options, "star*"));
        for (const auto* name : {"al*", "*", "alice)(uid=*", "alice)", "\\61lice", "$username"})
            CHECK_FALSE(is_right(options, name));
    }
    SECTION("as somebody who may search")
    {
        CHECK_FALSE(is_right(options, "hidden"));
        options.bind_name = "uid=alice,ou=people,dc=example";
        options.bind_password = config::secret{"secret"};
        CHECK(is_right(options, "hidden"));
        options.bind_password = config::secret{"wrong"};
        CHECK_FALSE(is_right(options, "hidden"));
        CHECK_FALSE(is_right(options, "alice"));
    }
}

TEST_CASE("An empty password is refused, though the directory would take it")
{
    CHECK_FALSE(is_right(by_name(), "alice", ""));
    CHECK_FALSE(is_right(by_search(), "alice", ""));
}

TEST_CASE("The way to the directory can be TLS")
{
    auto options = by_name();
    SECTION("from the beginning")
    {
        options.is_ldaps = true;
        CHECK_FALSE(is_right(options, "alice"));  // there is no TLS on this port
        options.port = directory().tls_port;
        CHECK(is_right(options, "alice"));
        CHECK_FALSE(is_right(options, "alice", "wrong"));
    }
    SECTION("from StartTLS on")
    {
        options.starts_tls = true;
    }
    CHECK(is_right(options, "alice"));
    CHECK_FALSE(is_right(options, "alice", "wrong"));
    SECTION("and the certificate has to be the server's")
    {
        options.server = "127.0.0.2";
        CHECK(is_right(options, "alice"));
        options.starts_tls = true;
        CHECK_FALSE(is_right(options, "alice"));
    }
}

TEST_CASE("The first server that answers is asked")
{
    auto options = by_name();
    options.port = 0;
    options.server = fmt::format("127.0.0.1:{}  127.0.0.1:{}", free_port(), directory().port);
    CHECK(is_right(options, "alice"));
    CHECK_FALSE(is_right(options, "alice", "wrong"));
    for (const auto& nowhere : {std::string{"127.0.0.1:1"}, std::string{"no server"}}) {
        options.server = nowhere;
        CHECK_FALSE(is_right(options, "alice"));
    }
}

TEST_CASE("A directory that never answers is given up")
{
    const silent_server silent;
    auto options = by_name();
    options.port = silent.port();
    const auto begin = std::chrono::steady_clock::now();
    for (const auto way : {0, 1, 2}) {
        options.starts_tls = way == 1;
        options.is_ldaps = way == 2;
        CHECK_FALSE(check_by_ldap(options, "alice", "secret", 1s).is_right);
    }
    CHECK(std::chrono::steady_clock::now() - begin < limit);
}
