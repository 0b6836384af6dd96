#include "config/pgbouncer/pgbouncer_import.hpp"

#include "config/auth/pool_hba.hpp"
#include "config/parameters/parameter.hpp"
#include "config/pgbouncer/pgbouncer_rows.hpp"
#include "test/unit/config/memory_files.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <random>
#include <set>

using namespace pgtorii::config;
using pgtorii::test::memory_files;

namespace {

const std::string userlist_contents =
    "\"alice\" \"secret\"\n\"bob\" \"SCRAM-SHA-256$4096:a$b:c\"\n";

struct imported_config {
    settings values;
    std::string text;
    std::string hba;
    std::string passwords;
    std::string remarks;
};

pgbouncer_import import_text(const std::string& text, std::vector<std::string> databases = {},
                             std::map<std::string, std::string> files = {})
{
    files["/etc/b.ini"] = text;
    files.try_emplace("/etc/users", userlist_contents);
    return import_pgbouncer("/etc/b.ini", {.databases = std::move(databases)},
                            memory_files(std::move(files)));
}

/// Imports a valid file, and checks that the result loads without diagnostics.
imported_config import_valid_ini(const std::string& text, std::vector<std::string> databases = {},
                                 std::map<std::string, std::string> files = {})
{
    const auto made = import_text(text, std::move(databases), std::move(files));
    imported_config shown;
    for (const auto& each : made.diagnostics) shown.remarks += to_text(each) + "\n";
    INFO(text);
    INFO(made.conf);
    INFO(shown.remarks);
    CHECK_FALSE(made.has_errors());
    const auto loaded = load_text("pgpool.conf", made.conf);
    std::string load_errors;
    for (const auto& each : loaded.diagnostics) load_errors += to_text(each) + "\n";
    CHECK(load_errors.empty());
    CHECK(load_pool_hba("hba", loaded.values.ssl, memory_files({{"hba", made.hba}}))
              .diagnostics.empty());
    shown.values = loaded.values;
    shown.text = made.conf;
    shown.hba = made.hba;
    shown.passwords = updated_pool_passwd({}, made.passwords);
    return shown;
}

bool has(const std::string& text, std::string_view part)
{
    return text.find(part) != std::string::npos;
}

std::string ini_with(const std::string& databases, const std::string& settings = "")
{
    return "[databases]\n" + databases + "[pgbouncer]\nauth_file = users\n" + settings;
}

}  // namespace

TEST_CASE("A plain pgbouncer.ini is imported without diagnostics")
{
    const auto made = import_valid_ini(
        ini_with("app = host=db1\n", "listen_addr = *\nlisten_port = 6432\nauth_type = md5\n"
                                     "pool_mode = transaction\nmax_client_conn = 500\n"
                                     "default_pool_size = 10\nserver_idle_timeout = 60\n"
                                     "query_wait_timeout = 0.5\nserver_connect_timeout = 1.5\n"
                                     "admin_users = alice\nserver_lifetime = 3600\n"));
    CHECK(made.remarks.empty());
    const auto& values = made.values;
    CHECK(values.port == 6432);
    CHECK(values.max_client_connections == 500);
    CHECK(values.num_init_children == 10);
    CHECK(values.max_pool == 4);
    CHECK(values.pool_mode == pool_mode::transaction);
    CHECK(has(made.text, "connection_life_time = 60s"));
    CHECK(has(made.text, "query_wait_timeout = 1s"));
    CHECK(has(made.text, "connect_timeout = 1500"));
    CHECK(values.backends.at(0).backend_hostname == "db1");
    CHECK(values.backends.at(0).backend_port == 5432);
    CHECK(values.enable_pool_hba);
    CHECK(values.sr_check_user == "alice");
    CHECK(values.sr_check_database == "app");
    CHECK(values.console_database == "pgbouncer");
    CHECK(made.hba == "# auth_type = md5\nlocal all all md5\nhost all all all md5\n");
    CHECK(made.passwords == "alice:TEXTsecret\nbob:SCRAM-SHA-256$4096\\:a$b\\:c\n");
    CHECK_FALSE(has(made.text, "secret"));
}

TEST_CASE("PgBouncer's defaults apply to the settings that its file omits")
{
    const auto made = import_valid_ini(ini_with("app =\n"));
    CHECK(made.values.port == 6432);
    CHECK(made.values.listen_addresses.text.empty());
    CHECK(made.values.max_client_connections == 100);
    CHECK(made.values.num_init_children == 20);
    CHECK(made.values.backends.at(0).backend_hostname == "/tmp");
    CHECK(made.values.unix_socket_directories.text == "/tmp");
    CHECK(has(made.text, "connection_life_time = 600s"));
}

TEST_CASE("A database of one name on several servers makes them a cluster")
{
    const auto made = import_valid_ini(ini_with("app = host=db1\napp_ro = host=db2,db3 dbname=app\n"
                                                "same = host=DB1\nother = host=db9\n"));
    CHECK(made.values.backends.size() == 3);
    CHECK(made.values.backends.at(2).backend_hostname == "db3");
    CHECK(made.values.backend_clustering_mode == clustering_mode::streaming_replication);
    CHECK(has(made.remarks, "b.ini:3: warning: db2:5432 is assumed to be in the same cluster"));
    CHECK(made.values.database_alias_list.text == "app_ro:app");
    CHECK(made.values.allowed_database_list.text == "app,app_ro,same");
    CHECK(has(made.remarks, "b.ini:5: warning: database \"other\" is not imported"));
    const auto other = import_valid_ini(ini_with("app = host=db1\nother = host=db9\n"), {"other"});
    CHECK(other.values.backends.at(0).backend_hostname == "db9");
    const auto both =
        import_valid_ini(ini_with("app = host=db1\nother = host=db9\n"), {"other", "app"});
    CHECK(both.values.backends.size() == 2);
    CHECK_FALSE(has(both.remarks, "not imported"));
    CHECK(
        has(both.remarks, "writes to \"other\" go to the primary, even if db9:5432 is a standby"));
    CHECK(import_text(ini_with("app =\n"), {"none"}).has_errors());
}

TEST_CASE("Addresses of this machine are one server")
{
    const auto made = import_valid_ini(ini_with("a = host=localhost\nb = host=127.0.0.1\nc =\n"));
    CHECK(made.values.backends.size() == 1);
    CHECK(made.remarks.empty());
}

TEST_CASE("Pools of databases and users keep their modes and limits")
{
    const auto made = import_valid_ini(
        "[databases]\napp = host=db1 pool_mode=transaction pool_size=5\n"
        "big = host=db1 pool_size=30 max_db_connections=40\nrest = host=db1\n"
        "* = host=db1 pool_mode=Statement\n[users]\nalice = pool_mode=session "
        "max_user_connections=7\n[pgbouncer]\nauth_file = users\nmax_user_connections = 9\n"
        "reserve_pool_size = 2\n");
    const auto& values = made.values;
    CHECK(values.num_init_children == 32);
    CHECK(values.max_pool == 2);
    CHECK(values.pool_mode == pool_mode::statement);
    CHECK(values.database_pool_mode_list.text == "app:transaction,big:session,rest:session");
    CHECK(values.database_connection_limit_list.text == "app:7,big:40");
    CHECK(values.user_pool_mode_list.text == "alice:session");
    CHECK(values.user_connection_limit_list.text == "alice:7,bob:9");
}

TEST_CASE("Limits on clients keep their defaults and the names that clients use")
{
    const auto made = import_valid_ini(
        "[databases]\nshop = host=db1 dbname=app max_db_client_connections=5\n"
        "[users]\nalice = max_user_client_connections=7\n[pgbouncer]\nauth_file = users\n"
        "max_user_client_connections = 9\nmax_db_client_connections = 20\n");
    CHECK(made.values.user_client_limit_list.text == "alice:7,*:9");
    CHECK(made.values.database_client_limit_list.text == "shop:5,*:20");
}

TEST_CASE("A PgBouncer setting without an equivalent is reported with an alternative")
{
    const auto made =
        import_valid_ini(ini_with("app = host=db1 timezone='Europe/Berlin' user=web "
                                  "password=hidden connect_query='select 1'\n",
                                  "server_lifetime = 60\nquery_timeout = 5\nnosuch = 1\n"));
    for (const auto* each :
         {"b.ini:2: warning: timezone of database \"app\" has no equivalent in pgtorii; hint: Set "
          "it in PostgreSQL: ALTER DATABASE app SET timezone = 'Europe/Berlin'.",
          "b.ini:6: warning: query_timeout has no equivalent in pgtorii",
          "SET statement_timeout = '5s'", "\"nosuch\" is not recognized"})
        CHECK(has(made.remarks, each));
    CHECK(has(made.text, "# /etc/b.ini:6: warning: query_timeout"));
    CHECK(made.values.server_lifetime.count() == 60);
    CHECK(made.values.server_user_list.text == "app:web");
    CHECK_FALSE(has(made.remarks + made.text, "hidden"));
    CHECK(has(made.passwords, "server_user/web:TEXThidden\n"));
}

TEST_CASE("The imported pool_hba.conf accepts the same clients as PgBouncer")
{
    const auto hba = [](const std::string& settings,
                        std::map<std::string, std::string> files = {}) {
        return import_valid_ini(ini_with("app = host=db1\n", settings), {}, std::move(files)).hba;
    };
    const std::string tls = "client_tls_cert_file = c\nclient_tls_key_file = k\n";
    CHECK(has(hba("auth_type = trust\n"), "host all \"alice\",\"bob\" all trust\n"));
    CHECK(has(hba("auth_type = plain\n"), "host all \"alice\",\"bob\" all password\n"));
    CHECK(has(hba("auth_type = pam\n"), "host all all all pam pamservice=pgbouncer\n"));
    CHECK(has(hba(tls + "client_tls_sslmode = require\n"), "hostssl all all all md5\n"));
    CHECK(has(hba(tls + "client_tls_sslmode = verify-full\nclient_tls_ca_file = ca\n"),
              "hostssl all all all md5 clientcert=verify-ca\n"));
    CHECK(hba(tls + "client_tls_sslmode = require\nclient_tls_ca_file = ca\nauth_type = cert\n") ==
          "# auth_type = cert\nhostssl all \"alice\",\"bob\" all cert\n");
    CHECK(hba("auth_type = hba\nauth_hba_file = hba\n",
              {{"/etc/hba", "# c\nlocal all \"a b\" peer\nhost all all 10.0.0.0/8 md5\n"}}) ==
          "# auth_hba_file = /etc/hba\n# c\nlocal all \"a b\" reject  # was: peer\n"
          "host all all 10.0.0.0/8 md5\n");
}

TEST_CASE("Records of auth_hba_file allow no more than they did")
{
    const std::string last = "local all all md5\n";
    const auto converted_hba_lines = [&last](const std::string& line,
                                             const std::string& settings = "") {
        const auto hba =
            import_valid_ini(
                ini_with("app = host=db1\n", "auth_type = hba\nauth_hba_file = hba\n" + settings),
                {}, {{"/etc/hba", line + "\n" + last}})
                .hba;
        return hba.substr(0, hba.size() - last.size()).substr(hba.find('\n') + 1);
    };
    CHECK(
        converted_hba_lines("host all eve,bob 10.0.0.0 255.0.0.0 trust") ==
        "host all \"bob\" 10.0.0.0 255.0.0.0 trust\nhost all eve,bob 10.0.0.0 255.0.0.0 reject\n");
    for (const std::string line : {"host all all all md5", "host all +adm 127.0.0.1/32 md5",
                                   "host all bob samehost md5", "host all bob 127.0.0.1/8 md5",
                                   "host all bob 10.0.1.0 255.0.0.0 md5", "local samerole all md5"})
        CHECK(converted_hba_lines(line) == "# " + line + "\n");
    CHECK(converted_hba_lines("host all +adm all reject") == "host all +adm all reject\n");
    CHECK(converted_hba_lines("host all all 10.128.0.0/9 md5") ==
          "host all all 10.128.0.0/9 md5\n");
    CHECK(converted_hba_lines("local all eve password") == "local all eve reject\n");
    const std::string verified = "client_tls_cert_file = c\nclient_tls_key_file = k\n"
                                 "client_tls_sslmode = verify-ca\nclient_tls_ca_file = ca\n";
    for (const std::string kind : {"host", "hostssl"}) {
        CHECK(converted_hba_lines(kind + " all all ::/0 md5 # why", verified) ==
              "hostssl all all ::/0 md5 clientcert=verify-ca\n");
    }
    CHECK(converted_hba_lines("hostnossl all all ::/0 md5", verified).starts_with("#"));
}

TEST_CASE("An imported name is matched literally, even if it looks like pool_hba.conf syntax")
{
    const auto is_accepted = [](const std::string& hba, std::string_view database,
                                std::string_view user) {
        const auto loaded = load_pool_hba("hba", false, memory_files({{"hba", hba}}));
        hba_question attempt;
        attempt.is_local = true;
        attempt.database = database;
        attempt.user = user;
        const auto* const record = loaded.rules.match(attempt).record;
        return record != nullptr && record->method != hba_method::reject;
    };
    for (const std::string name : {"/", "/o", "/.*", "/(", "/a|o", "/[[.o.]]", "/\\b", "/ö", "+o",
                                   "@o", "all", "o,p", "o#"}) {
        INFO(name);
        const auto hba = import_valid_ini(ini_with("app = host=db1\n", "auth_type = trust\n"), {},
                                          {{"/etc/users", '"' + name + "\" \"secret\"\n"}})
                             .hba;
        CHECK(is_accepted(hba, "app", name));
        for (const auto& other : {std::string{"o"}, "x" + name, name + "x", name + "\n"})
            CHECK_FALSE(is_accepted(hba, "app", other));
    }
    const auto hba = import_valid_ini(ini_with("\"/a\" = auth_user=alice\napp =\n")).hba;
    CHECK(is_accepted(hba, "/a", "eve"));
    CHECK_FALSE(is_accepted(hba, "app", "eve"));
}

TEST_CASE("auth_query authenticates users only for the databases that had an auth_user")
{
    CHECK(has(import_valid_ini(ini_with("a = auth_user=alice\nb =\n")).hba,
              "host \"a\" all all md5\nlocal all \"alice\",\"bob\" md5\n"));
    CHECK(has(import_valid_ini(ini_with("* = auth_user=alice\nb =\n")).hba,
              "host \"b\" \"alice\",\"bob\" all md5\nlocal \"b\" all reject\n"
              "host \"b\" all all reject\nlocal all all md5\n"));
}

TEST_CASE("The result of auth_query in one database grants no access to another")
{
    const std::string own = "auth_user = alice\nauth_query = SELECT u, p FROM own WHERE u = $1\n";
    for (const auto& text :
         {ini_with("a =\nb =\n", own), ini_with("a = auth_user=alice\nb = auth_user=bob\n")}) {
        const auto made = import_valid_ini(text);
        CHECK(has(made.hba, "host \"a\" all all md5\nlocal all \"alice\",\"bob\" md5\n"));
        CHECK(has(made.remarks, "\"b\" accepts only the users in auth_file"));
    }
    CHECK(import_valid_ini(ini_with("a =\nb =\n", own + "auth_dbname = a\n")).remarks.empty());
    CHECK(import_valid_ini(ini_with("a =\nb =\n", "auth_user = alice\n")).remarks.empty());
}

TEST_CASE(
    "A record of auth_hba_file accepts the users of auth_query in the databases that have them")
{
    const auto converted_hba_lines = [](const std::string& databases, const std::string& source,
                                        const std::string& named = "all") {
        const auto hba =
            import_valid_ini(
                ini_with(databases, "auth_type = hba\nauth_hba_file = hba\nauth_user = alice\n"
                                    "auth_query = SELECT u, p FROM " +
                                        source + "\n"),
                {}, {{"/etc/hba", "local " + named + " all md5\n"}})
                .hba;
        return hba.substr(hba.find('\n') + 1);
    };
    const std::string only_a =
        "local \"a\" all md5\nlocal all \"alice\",\"bob\" md5\nlocal all all reject\n";
    CHECK(converted_hba_lines("a =\nb =\n", "s.lookup($1);") == "local all all md5\n");
    CHECK(converted_hba_lines("a =\nb =\n", "own WHERE u = $1") == only_a);
    for (const auto* const lines : {"a =\nb = user=bob\n", "a = user=bob\nb =\n",
                                    "a =\nb = auth_user=bob\n", "a =\nb = auth_dbname=b\n"})
        CHECK(converted_hba_lines(lines, "lookup($1)") == only_a);
    CHECK(converted_hba_lines("a =\nb =\n", "own WHERE u = $1", "b") ==
          "local b \"alice\",\"bob\" md5\nlocal b all reject\n");
    CHECK(converted_hba_lines("a =\nb = auth_user=bob\n* =\n", "lookup($1)") ==
          "local \"b\" \"alice\",\"bob\" md5\nlocal \"b\" all reject\nlocal all all md5\n");
}

TEST_CASE("PgBouncer's fallback database does not apply to databases that have their own line")
{
    const auto values =
        import_valid_ini(
            ini_with("a = host=db1\nb = host=db9\n* = host=db1 dbname=rest user=web\n"))
            .values;
    CHECK(values.allowed_database_list.empty());
    CHECK(values.denied_database_list.text == "b");
    CHECK(values.database_alias_list.text == "a:*,*:rest");
    CHECK(values.server_user_list.text == "a:*,*:web");
    CHECK(import_text(ini_with("a = user='x,y'\n")).has_errors());
    CHECK(import_text(ini_with("a =\n", "auth_type = any\n")).has_errors());
}

TEST_CASE("Connection timeouts and application_name_add_host are imported")
{
    const auto values =
        import_valid_ini(ini_with("a =\n",
                                  "tcp_keepidle = 60\ntcp_keepintvl = 5\ntcp_keepcnt = 3\n"
                                  "tcp_user_timeout = 9000\napplication_name_add_host = 1\n"))
            .values;
    CHECK(values.tcp_keepalives_idle.count() == 60);
    CHECK(values.tcp_keepalives_interval.count() == 5);
    CHECK(values.tcp_keepalives_count == 3);
    CHECK(values.tcp_user_timeout.count() == 9000);
    CHECK(values.application_name_add_host);
    CHECK(values.server_lifetime.count() == 3600);
    CHECK(values.child_life_time.count() == 0);
}

TEST_CASE("An import reports an sr_check_user without a usable password, and a no-break space")
{
    CHECK(has(import_valid_ini(ini_with("a =\n"), {},
                               {{"/etc/users", "\"bob\" \"SCRAM-SHA-256$4096:a$b:c\"\n"}})
                  .remarks,
              "sr_check_user \"bob\" cannot authenticate"));
    const auto made = import_text(ini_with("a = host=db1\xC2\xA0port=5433\n"));
    REQUIRE(made.has_errors());
    CHECK(has(made.diagnostics.front().message, "no-break space"));
}

TEST_CASE("auth_user and auth_query are imported")
{
    const auto made =
        import_valid_ini(ini_with("app = host=db1\n", "auth_user = bob\n"
                                                      "auth_query = SELECT 'a''b', $1 \\ x\n"));
    CHECK(made.values.auth_query == "SELECT 'a''b', $1 \\ x");
    CHECK(made.values.auth_user == "bob");
    CHECK(made.values.auth_dbname == "app");
    CHECK(made.values.sr_check_user == "alice");  // her password is available as plain text
}

TEST_CASE("TLS settings for clients and servers are imported")
{
    const auto made = import_valid_ini(ini_with(
        "app = host=db1\n", "client_tls_sslmode = allow\nclient_tls_cert_file = /c\n"
                            "client_tls_key_file = k\nclient_tls_ciphers = HIGH\n"
                            "server_tls_sslmode = verify-full\nclient_tls_protocols = tlsv1.3\n"
                            "server_tls_protocols = tlsv1.3\n"));
    CHECK(made.values.ssl);
    CHECK(made.values.ssl_cert == "/c");
    CHECK(made.values.ssl_key == "/etc/k");
    CHECK(made.values.ssl_ciphers == "HIGH");
    CHECK(made.values.backend_ssl_mode == server_tls::verify_full);
    CHECK(made.values.backend_ssl_ca_cert == "system");
    CHECK(made.values.ssl_min_protocol_version == tls_version::tls_1_3);
    CHECK(import_text(ini_with("app =\n", "client_tls_sslmode = require\n")).has_errors());
}

TEST_CASE("A file that PgBouncer rejects is not imported")
{
    for (const auto& text :
         {std::string("[pgbouncer]\n"), ini_with("app = host\n"), ini_with("app =\n", "x\n"),
          ini_with("app =\n", "listen_port = many\n"),
          ini_with("app =\n", "query_wait_timeout = 1min\n"),
          ini_with("app =\n", "default_pool_size = x\n")}) {
        const auto made = import_text(text);
        INFO(text);
        CHECK(made.has_errors());
        CHECK(made.conf.empty());
    }
    CHECK(import_pgbouncer("/none", {}, memory_files({})).has_errors());
}

TEST_CASE("A value that pgtorii does not accept is omitted and reported")
{
    const auto made = import_valid_ini(ini_with("app =\n", "listen_port = 80\n"));
    CHECK(made.values.port == 9999);
    CHECK(has(made.remarks, "b.ini:5: warning: listen_port is not imported"));
}

TEST_CASE("Each row of the PgBouncer table is unique, and names an existing parameter")
{
    std::set<std::pair<pgbouncer_section, std::string_view>> names;
    for (const auto& row : pgbouncer_rows()) {
        INFO(row.name);
        CHECK(names.emplace(row.section, row.name).second);
        CHECK((row.parameter.empty() || find_plain(row.parameter) != nullptr));
        CHECK((row.how == conversion_kind::missing) == !row.note.empty());
    }
}

TEST_CASE("Damaged files give a pgpool.conf that loads, or an error")
{
    const std::string seed =
        "[databases]\napp = host=db1,db2 pool_size=5\napp_ro = host=db3 dbname=app "
        "pool_mode=session\n"
        "*= user='x y' password='z'\n[users]\nalice = pool_mode=session max_user_connections=3\n"
        "[pgbouncer]\nauth_file = users\nlisten_addr = *\nlisten_port = 6432\nauth_type = trust\n"
        "server_reset_query = DISCARD ALL\nunix_socket_dir = /tmp\nlogfile = /a/b\npidfile = c\n"
        "admin_users = alice\nauth_user = bob\nclient_idle_timeout = 1.5\nmax_db_connections = 4\n";
    std::mt19937 random(11);
    constexpr std::string_view likely = "'\"\\#=[]\n *,:;%0123456789abz-_/$\0\xff";
    int count = 0;
    for (int round = 0; round < pgtorii::test::rounds(2'000); ++round) {
        auto text = seed;
        for (auto changes = 1 + random() % 6; changes > 0; --changes) {
            const auto at = random() % text.size();
            if (random() % 2 == 0)
                text[at] = likely[random() % likely.size()];
            else
                text.insert(at, 1, likely[random() % likely.size()]);
        }
        const auto made = import_text(text);
        if (made.has_errors()) {
            CHECK(made.conf.empty());
            continue;
        }
        ++count;
        const auto loaded = load_text("pgpool.conf", made.conf);
        if (loaded.has_errors())
            FAIL(text + "\n----\n" + made.conf + to_text(loaded.diagnostics[0]));
    }
    CHECK(count > pgtorii::test::rounds(200));
}

TEST_CASE("An error fails the import however many warnings precede it")
{
    std::string databases;
    for (int i = 0; i < 300; ++i) databases += "db" + std::to_string(i) + " = connect_query=x\n";
    CHECK(has(import_valid_ini(ini_with(databases)).remarks, "too many diagnostics"));
    CHECK(import_text(ini_with(databases, "auth_type = any\n")).has_errors());
}

TEST_CASE("An auth_file that is too large is not imported in part")
{
    const auto made = import_text(ini_with("app =\n"), {},
                                  {{"/etc/users", userlist_contents + std::string(4 << 20, '\n')}});
    REQUIRE(made.has_errors());
    CHECK(has(made.diagnostics.front().message, "is larger than 4 MB"));
}
