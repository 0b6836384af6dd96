#include "config/pgbouncer/pgbouncer_import.hpp"

#include "config/auth/pool_hba.hpp"
#include "config/parameters/database_names.hpp"
#include "config/parameters/parameter.hpp"
#include "config/pgbouncer/connect_query.hpp"
#include "config/pgbouncer/pgbouncer_rows.hpp"
#include "test/unit/config/memory_files.hpp"
#include "test/unit/config/remarks.hpp"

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
    for (const auto& each : made.loaded.diagnostics) {
        if (each.level != severity::notice) shown.remarks += to_text(each) + "\n";
    }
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

/// Returns the definitions of the databases, one per line.
std::string definitions_in(const settings& values)
{
    std::string text;
    for (const auto& [each] : values.database_definitions) text += each->text + '\n';
    return text;
}

std::string errors_of_ini(const std::string& text, std::map<std::string, std::string> files = {})
{
    const auto made = import_text(text, {}, std::move(files));
    CHECK(made.conf.empty());
    return pgtorii::test::remarks(made.loaded);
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
    CHECK(values.default_pool_size == 10);
    CHECK(values.pool_mode == pool_mode::transaction);
    CHECK(has(made.text, "connection_life_time = 60s"));
    CHECK(has(made.text, "query_wait_timeout = 1s"));
    CHECK(has(made.text, "connect_timeout = 1500"));
    CHECK(values.failover_hold_timeout.count() == 1);
    CHECK(values.backends.empty());
    CHECK(definitions_in(values) == "name=app host=db1\n");
    CHECK(values.enable_pool_hba);
    CHECK(values.sr_check_user.empty());
    CHECK((values.console_extended_columns && values.console_socket_login));
    CHECK(values.console_database == "pgbouncer");
    CHECK(made.hba == "# auth_type = md5\nlocal all all md5\nhost all all all md5\n"
                      "local replication all md5\nhost replication all all md5\n");
    CHECK(made.passwords == "alice:TEXTsecret\nbob:SCRAM-SHA-256$4096\\:a$b\\:c\n");
    CHECK_FALSE(has(made.text, "secret"));
}

TEST_CASE("PgBouncer's defaults apply to the settings that its file omits")
{
    const auto made = import_valid_ini(ini_with("app =\n"));
    CHECK(made.values.port == 6432);
    CHECK(made.values.listen_addresses.text.empty());
    CHECK(made.values.max_client_connections == 100);
    CHECK(made.values.default_pool_size == 20);
    CHECK(made.values.console_database == "pgbouncer");
    CHECK(definitions_in(made.values) == "name=app host=/tmp\n");
    CHECK(made.values.unix_socket_directories.text == "/tmp");
    CHECK(has(made.text, "connection_life_time = 600s"));
}

TEST_CASE("Each database keeps its own servers, and balancing is only suggested")
{
    const auto made = import_valid_ini(
        ini_with("app = host=old\napp_ro = host=db2,db3 dbname=app load_balance_hosts=Disable\n"
                 "app = host=db1 port=5433\nother = host=db9\n"));
    CHECK(definitions_in(made.values) ==
          "name=app host=db1 port=5433\n"
          "name=app_ro host=db2,db3 load_balance_hosts=disable dbname=app\nname=other host=db9\n");
    CHECK(made.values.backends.empty());
    CHECK(made.remarks.empty());
    CHECK(has(made.text, "b.ini:3: notice: \"app\" and \"app_ro\" have the same database name"));
    CHECK_FALSE(has(import_valid_ini(ini_with("a = host=db1\nb = host=db2\n")).text, "notice"));
}

TEST_CASE("--database selects the entries on the same servers, and their auth_dbname")
{
    const auto made = import_valid_ini(
        ini_with("a = host=localhost auth_user=alice auth_dbname=users\nb = host=127.0.0.1\nc =\n"
                 "other = host=db9\nusers = host=db8\n"),
        {"b"});
    for (const auto* const name : {"a", "b", "c", "users"}) CHECK(definition_of(made.values, name));
    CHECK_FALSE(definition_of(made.values, "other"));
    CHECK(has(made.remarks, "b.ini:5: warning: database \"other\" is not imported"));
    CHECK(import_text(ini_with("app =\n"), {"none"}).has_errors());
}

TEST_CASE("Pools of databases and users keep their modes, sizes and timeouts")
{
    const auto made = import_valid_ini(
        "[databases]\napp = host=db1 pool_mode=transaction pool_size=010 reserve_pool=1\n"
        "big = host=db1 pool_size=0 min_pool_size=2 max_db_connections=40 server_lifetime=7\n"
        "rest = host=db1 pool_size=-1 max_db_connections=0 server_lifetime=0\n"
        "* = host=db1 pool_mode=Statement\n[users]\nalice = pool_mode=session "
        "max_user_connections=7 pool_size=3 query_timeout=2 client_idle_timeout=0\n"
        "bob = pool_mode=statement\n[pgbouncer]\nauth_file = users\nmax_user_connections = 9\n"
        "reserve_pool_size = 2\nreserve_pool_timeout = 0.25\nmax_db_connections = 50\n"
        "query_timeout = 5\ntransaction_timeout = 6\n");
    const auto& values = made.values;
    CHECK(made.remarks.empty());
    CHECK(definitions_in(values) ==
          "name=app host=db1 pool_mode=transaction pool_size=10 reserve_pool_size=1\n"
          "name=big host=db1 pool_size=0 min_pool_size=2 max_db_connections=40 server_lifetime=7\n"
          "name=rest host=db1\nname=* host=db1 pool_mode=statement\n");
    REQUIRE(values.user_definitions.size() == 1);
    CHECK(values.user_definitions[0].definition->text ==
          "name=alice pool_size=3 max_user_connections=7 query_timeout=2");
    CHECK(values.pool_mode == pool_mode::session);
    CHECK(values.user_pool_mode_list.text == "alice:session,bob:statement");
    CHECK(values.reserve_pool_size == 2);
    CHECK(values.reserve_pool_timeout.count() == 250);
    CHECK(values.max_db_connections == 50);
    CHECK(values.max_user_connections == 9);
    CHECK(values.query_timeout.count() == 5);
    CHECK(values.transaction_timeout.count() == 6);
}

TEST_CASE("Limits on clients keep their defaults and the names that clients use")
{
    const auto made = import_valid_ini(
        "[databases]\nshop = host=db1 dbname=app max_db_client_connections=5\n"
        "[users]\nalice = max_user_client_connections=7\n[pgbouncer]\nauth_file = users\n"
        "max_user_client_connections = 9\nmax_db_client_connections = 20\n");
    CHECK(made.values.user_client_limit_list.text == "alice:7,*:9");
    CHECK(made.values.database_client_limit_list.text == "shop:5,*:20");
    CHECK(import_valid_ini(ini_with("a =\n* = max_db_client_connections=5\n"))
              .values.database_client_limit_list.text == "a:1000000,*:5");
    CHECK(has(errors_of_ini(ini_with("'a:b' = max_db_client_connections=5\n")), "b.ini:2: error"));
}

TEST_CASE("A setting without an equivalent is a warning, or an error if it restricts clients")
{
    const auto made = import_valid_ini(
        ini_with("app = host=db1\n", "server_lifetime = 60\nserver_round_robin = 1\nnosuch = 1\n"));
    CHECK(has(made.remarks, "b.ini:6: warning: server_round_robin has no equivalent in pgtorii"));
    CHECK(has(made.remarks, "\"nosuch\" is not recognized"));
    CHECK(has(made.text, "# /etc/b.ini:6: warning: server_round_robin"));
    CHECK(made.values.server_lifetime.count() == 60);
    CHECK(
        has(errors_of_ini(ini_with("a =\n", "disable_pqexec = 1\n")), "b.ini:5: error: disable_"));
}

TEST_CASE("The password of an entry is stored for that entry, and is shown nowhere")
{
    const auto made = import_valid_ini(
        ini_with("a = user=web password=hidden\nb = user=web password=SCRAM-SHA-256$4096:a$b:c\n"
                 "c = user=web password=half hidden=\n"));
    CHECK_FALSE(has(made.remarks + made.text, "hidden"));
    CHECK(has(made.passwords, "server_user/a/web:TEXThidden\nserver_user/b/web:SCRAM-SHA-256$"));
}

TEST_CASE("The settings of an entry and of its connect_query start each session")
{
    const auto made = import_valid_ini(ini_with(
        "app = timezone='Europe/Berlin' datestyle=ISO application_name='it''s \"a\" #1 \\' "
        "connect_query='SET DateStyle = German; set search_path to ''$user'', Public'\n"));
    using pairs = std::vector<std::pair<std::string, std::string>>;
    CHECK(definition_of(made.values, "app")->settings ==
          pairs{{"application_name", "it's \"a\" #1 \\"},
                {"datestyle", "german"},
                {"search_path", "\"$user\", public"},
                {"timezone", "Europe/Berlin"}});
    CHECK(has(errors_of_ini(ini_with("app = connect_query='SELECT f()'\n")),
              "b.ini:2: error: connect_query of database \"app\" does not consist of plain SET"));
    CHECK(
        has(errors_of_ini(ini_with("app = connect_query='SET database = x'\n")), "b.ini:2: error"));
}

TEST_CASE("A connect_query is converted only if it does nothing but SET")
{
    using found = std::map<std::string, std::string>;
    for (const auto* const idle :
         {"", " ; ", "select 1", "SELECT 'a';", "SET a = 1; SET a TO DEFAULT"})
        CHECK(settings_of_connect_query(idle) == found{});
    CHECK(settings_of_connect_query("SET SESSION a.B='x;''y';SET TIME ZONE 'UTC' ;SET ROLE \"R\"; "
                                    "set names 'LATIN1'; SET SCHEMA 'My'; SET c = -1.5, On") ==
          found{{"a.b", "x;'y"},
                {"timezone", "UTC"},
                {"role", "R"},
                {"client_encoding", "LATIN1"},
                {"search_path", "\"My\""},
                {"c", "-1.5, on"}});
    for (const auto* const other :
         {"SET LOCAL a = 1", "SET a = 1 SET b = 2", "SET a = E'x'", "SET a = 'x", "SET a = 1,",
          "SET a =", "SET SESSION AUTHORIZATION x", "SET transaction_read_only = on",
          "SELECT 1 FROM t", "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
          "SET a = 1; LOAD 'x'", "SET TIME ZONE INTERVAL '1' HOUR", "SET a = 1, DEFAULT"}) {
        INFO(other);
        CHECK_FALSE(settings_of_connect_query(other));
    }
}

TEST_CASE("A startup parameter that PgBouncer tracks is not ignored")
{
    CHECK(import_valid_ini(ini_with("a =\n", "ignore_startup_parameters = TimeZone, options, a.b\n"
                                             "track_extra_parameters = a.b\n"))
              .values.ignore_startup_parameters.text == "options");
}

TEST_CASE("Instances that share a port have no other resource in common")
{
    const auto made = import_valid_ini(
        ini_with("a =\n", "so_reuseport = 1\npidfile = /run/1.pid\npeer_id = 1\n[peers]\n"
                          "1 = host=one\n2 = host=two\n3 = host=::1 port=7\n4 = host=/tmp/4\n"));
    CHECK(made.values.so_reuseport);
    CHECK((made.values.pcp_listen_addresses.empty() && made.values.pcp_socket_dir.empty()));
    CHECK(made.values.rest_port == 0);
    CHECK(made.values.pid_file_name == "/run/pgtorii-1.pid");
    CHECK(made.values.peer_hosts.text == "two:6432,[::1]:7");
    CHECK(has(made.remarks, "b.ini:12: warning: cancel requests are not forwarded to peer \"4\""));
}

TEST_CASE("An error in the generated files fails the import, and names the line that causes it")
{
    CHECK(has(errors_of_ini(ini_with("a =\npgbouncer =\n")), "b.ini:3: error: database name"));
    CHECK(has(errors_of_ini(ini_with("a =\n", "auth_type = ldap\n")), "b.ini:5: error: "));
    CHECK(has(errors_of_ini(ini_with("a =\n", "auth_type = hba\nauth_hba_file = hba\n"),
                            {{"/etc/hba", "local all all trust\nlocal all all ldap nosuch=1\n"}}),
              "/etc/hba:2: error: unknown option"));
    CHECK(has(errors_of_ini(ini_with("a = user=u password=" + std::string(5000, 'x') + "\n")),
              "cannot be written to pool_passwd"));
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
    for (const std::string mode : {"require", "verify-full"}) {
        CHECK(
            hba(tls + "client_tls_ca_file = ca\nauth_type = cert\nclient_tls_sslmode = " + mode) ==
            "# auth_type = cert\nhostssl all \"alice\",\"bob\" all cert\n"
            "hostssl replication \"alice\",\"bob\" all cert\n");
    }
    CHECK(hba("auth_type = hba\nauth_hba_file = hba\n",
              {{"/etc/hba", "# c\nlocal all \"a b\" peer\nlocal all all peer\nhost all all all "
                            "peer\nhost all all 10.0.0.0/8 md5\n"}}) ==
          "# auth_hba_file = /etc/hba\n# c\nlocal all \"a b\" reject\n"
          "local all \"alice\",\"bob\" peer\nlocal all all reject\n"
          "host all all all reject  # was: peer\n"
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
    for (const std::string line : {"host all +adm 127.0.0.1/32 md5", "host all bob samehost md5",
                                   "host all bob 127.0.0.1/8 md5", "host all all all pam",
                                   "host all all all md5 clientcert=verify-ca",
                                   "host all bob 10.0.1.0 255.0.0.0 md5", "local samerole all md5"})
        CHECK(converted_hba_lines(line) == "# " + line + "\n");
    CHECK(converted_hba_lines("host all all all md5") == "host all all all md5\n");
    CHECK(converted_hba_lines("host all +adm all reject") == "# host all +adm all reject\n");
    CHECK(converted_hba_lines("host all all samenet reject") == "host all all samenet reject\n");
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

TEST_CASE("An empty password keeps auth_query from admitting its user")
{
    const auto passwords_with = [](const std::string& settings) {
        return import_valid_ini(ini_with("app =\n", settings), {},
                                {{"/etc/users", "\"eve\" \"\"\n"}})
            .passwords;
    };
    CHECK(has(passwords_with("auth_user = lookup\n"), "eve:SCRAM-SHA-256$"));
    CHECK(passwords_with("").empty());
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
    const auto hba =
        import_valid_ini(ini_with("\"/a\" = auth_user=alice\napp =\n", "auth_type = trust\n")).hba;
    CHECK(is_accepted(hba, "/a", "eve"));
    CHECK_FALSE(is_accepted(hba, "app", "eve"));
}

TEST_CASE("Without a password, only a database with an auth_user accepts users outside auth_file")
{
    const std::string trust = "auth_type = trust\n";
    CHECK(has(import_valid_ini(ini_with("a = auth_user=alice\nb =\n", trust)).hba,
              "host \"a\" all all trust\nlocal all \"alice\",\"bob\" trust\n"));
    CHECK(
        has(import_valid_ini(ini_with("* = auth_user=alice\nb =\n", trust)).hba,
            "host \"b\",\"pgbouncer\" \"alice\",\"bob\" all trust\nlocal \"b\",\"pgbouncer\" all "
            "reject\n"
            "host \"b\",\"pgbouncer\" all all reject\nlocal all all trust\nhost all all all trust\n"
            "local replication \"alice\",\"bob\" trust\n"));
    CHECK(has(import_valid_ini(
                  ini_with("a = auth_user=alice\nb =\n", "auth_type = hba\nauth_hba_file = hba\n"),
                  {}, {{"/etc/hba", "local all all trust\n"}})
                  .hba,
              "local \"a\" all trust\nlocal all \"alice\",\"bob\" trust\nlocal all all reject\n"));
}

TEST_CASE("PgBouncer's fallback database does not apply to databases that have their own line")
{
    const auto text = ini_with("a = host=db1\nb = host=db9\n* = host=db1 dbname=rest user=web\n");
    const auto values = import_valid_ini(text, {"a"}).values;
    CHECK(values.denied_database_list.text == "b");
    CHECK(definitions_in(values) == "name=a host=db1\nname=* host=db1 dbname=rest user=web\n");
    CHECK(import_valid_ini(text + "auth_type = any\n").values.denied_database_list.text == "a,b");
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

TEST_CASE("An import reports a no-break space")
{
    const auto made = import_text(ini_with("a = host=db1\xC2\xA0port=5433\n"));
    REQUIRE(made.has_errors());
    CHECK(has(made.loaded.diagnostics.front().message, "no-break space"));
}

TEST_CASE("Each definition gets the auth_user, auth_query and auth_dbname that apply to it")
{
    const auto made = import_valid_ini(
        ini_with("app = host=db1\nauthdb = host=db2 dbname=postgres auth_user=alice\n"
                 "lost = auth_dbname=none\n",
                 "auth_user = bob\nauth_dbname = authdb\nauth_query = SELECT 'a''b', $1 \\ x\n"));
    const auto app = definition_of(made.values, "app");
    CHECK(app->auth_query == "SELECT 'a''b', $1 \\ x");
    CHECK(app->auth_user == "bob");
    CHECK(settings_of(made.values, app).auth_dbname == "postgres");
    CHECK(lookup_hosts_of(made.values, *app).front().name == "db2");
    CHECK(definition_of(made.values, "authdb")->auth_user == "alice");
    CHECK(definition_of(made.values, "lost")->auth_user.empty());
    CHECK(has(made.remarks,
              "b.ini:4: warning: database \"lost\" accepts only the users in auth_file"));
    CHECK(made.values.auth_user.empty());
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
    const auto mixed = import_valid_ini(
        ini_with("app =\n", "client_tls_sslmode = allow\nclient_tls_cert_file = c\n"
                            "client_tls_key_file = k\nclient_tls_protocols = tlsv1.3\n"));
    CHECK(mixed.values.ssl_min_protocol_version == tls_version::tls_1_3);
    CHECK(has(mixed.remarks, "both clients and servers need at least TLSv1.3"));
    CHECK(import_text(ini_with("app =\n", "client_tls_sslmode = require\n")).has_errors());
}

TEST_CASE("A file that PgBouncer rejects is not imported")
{
    for (const auto& text :
         {std::string("[pgbouncer]\n"), ini_with("app = host\n"), ini_with("app =\n", "x\n"),
          ini_with("app =\n", "listen_port = many\n"),
          ini_with("app =\n", "query_wait_timeout = 1min\n"),
          ini_with("app =\n", "pool_mode = transaction.\n"), ini_with("app = pool_mode=x\n"),
          ini_with("app =\n", "[users]\nbob = pool_mode=x\n"), ini_with("app = port=x\n"),
          ini_with("app =\n", "auth_type = none\n"),
          ini_with("app =\n", "client_tls_sslmode = on\n"),
          ini_with("app =\n", "default_pool_size = x\n")}) {
        const auto made = import_text(text);
        INFO(text);
        CHECK(made.has_errors());
        CHECK(made.conf.empty());
    }
    CHECK(import_pgbouncer("/none", {}, memory_files({})).has_errors());
}

TEST_CASE("A value that pgtorii does not accept is an error")
{
    CHECK(has(errors_of_ini(ini_with("app =\n", "listen_port = 80\n")),
              "b.ini:5: error: cannot use \"listen_port\""));
}

TEST_CASE("Each row of the PgBouncer table is unique, and names an existing parameter")
{
    std::set<std::pair<pgbouncer_section, std::string_view>> names;
    for (const auto& row : pgbouncer_rows()) {
        INFO(row.name);
        CHECK(names.emplace(row.section, row.name).second);
        CHECK((row.parameter.empty() || find_plain(row.parameter) != nullptr));
        CHECK((row.how == conversion_kind::missing || row.how == conversion_kind::refused) ==
              !row.note.empty());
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
    for (int i = 0; i < 300; ++i) databases += "db" + std::to_string(i) + " = nosuch=x\n";
    CHECK(has(import_valid_ini(ini_with(databases)).remarks, "too many diagnostics"));
    CHECK(import_text(ini_with(databases, "auth_type = any\n")).has_errors());
}

TEST_CASE("An auth_file that is too large is not imported in part")
{
    const auto made = import_text(ini_with("app =\n"), {},
                                  {{"/etc/users", userlist_contents + std::string(4 << 20, '\n')}});
    REQUIRE(made.has_errors());
    CHECK(has(made.loaded.diagnostics.front().message, "is larger than 4 MB"));
}
