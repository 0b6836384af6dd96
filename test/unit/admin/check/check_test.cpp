#include "admin/check/check_cluster.hpp"
#include "admin/check/check_logins.hpp"
#include "admin/check/detection_time.hpp"
#include "admin/check/rehearsal.hpp"
#include "config/load/load.hpp"
#include "core/runtime/tls/tls_error.hpp"
#include "ha/view/error.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::admin::check;

namespace {

/// The configuration and probe results of a healthy primary and standby.
struct check_fixture {
    explicit check_fixture(const std::string& more = "")
    {
        const auto loaded = config::load_text("pgpool.conf", R"(
            backend_hostname0 = 'db0'
            backend_port0 = 5432
            backend_data_directory0 = '/data'
            backend_data_directory1 = '/data'
            backend_application_name0 = 'first'
            backend_hostname1 = 'db1'
            backend_port1 = 5433
            backend_application_name1 = 'second'
            sr_check_user = 'checker'
            num_init_children = 8
            )" + more);
        REQUIRE_FALSE(loaded.has_errors());
        checked_config.file = "pgpool.conf";
        checked_config.passwd_file = "pool_passwd";
        checked_config.written = checked_config.values = loaded.values;
        checked_config.cluster = ha::cluster_config_of(checked_config.values);
        for (const auto& node : checked_config.cluster.nodes) {
            server_facts server;
            server.node = node.id;
            server.role_check.by = logins_at(checked_config, node).front();
            server.role_check.observed.verdict = ha::verdict::answered;
            server.role_check.observed.facts.system_identifier = 7;
            server.role_check.observed.facts.start_time = std::to_string(node.id);
            server.role_check.observed.facts.connection_count_max = 97;
            server.rights = user_privileges{true, true};
            facts.servers.push_back(server);
        }
        facts_at(0).receivers.push_back(
            {.application_name = "second", .state = "streaming", .sync_state = "async"});
        facts_at(1).in_recovery = true;
        facts_at(1).is_receiving = true;
        facts.queried_node = 0;
    }

    ha::server_facts& facts_at(std::size_t node)
    {
        return facts.servers.at(node).role_check.observed.facts;
    }

    std::string findings() const
    {
        std::string lines;
        for (const auto& part :
             {check_secrets(checked_config, facts), check_cluster(checked_config, facts),
              check_logins(checked_config, facts), check_recovery(checked_config, facts)}) {
            for (const auto& each : part) lines += to_text(each) + "\n";
        }
        return lines;
    }

    configuration checked_config;
    cluster_facts facts;
};

ha::observation refused_probe(std::string sqlstate, std::string message)
{
    ha::observation observed;
    observed.verdict = ha::verdict::refused;
    observed.failure = ha::errc::server_refused;
    observed.sqlstate = std::move(sqlstate);
    observed.message = std::move(message);
    return observed;
}

ha::observation failed_probe_with(ha::verdict how, error_code why)
{
    ha::observation observed;
    observed.verdict = how;
    observed.failure = why;
    return observed;
}

std::string finding_on(const std::string& more, const ha::observation& observed)
{
    check_fixture fixture{more};
    fixture.facts.servers[1].role_check.observed = observed;
    return fixture.findings();
}

password_test tested_password(core::credential::kind kind, ha::observation observed)
{
    password_test made;
    made.user = "alice";
    made.kind = kind;
    made.observed = std::move(observed);
    return made;
}

std::string finding_on(const password_test& what)
{
    check_fixture fixture;
    fixture.facts.secrets = {what};
    return fixture.findings();
}

}  // namespace

TEST_CASE("A sound cluster has no finding")
{
    CHECK(check_fixture{}.findings().empty());
}

TEST_CASE("An unreachable server is reported in one line")
{
    const auto refused =
        boost::system::errc::make_error_code(boost::system::errc::connection_refused);
    CHECK(finding_on("", failed_probe_with(ha::verdict::absent, refused)) ==
          "node 1 (db1:5433): error: could not connect to server: Connection refused; hint: Start "
          "PostgreSQL on this node with that address in its listen_addresses, or correct "
          "backend_hostname1 and "
          "backend_port1. If it is a former primary, run pgtorii rejoin before you start it.\n");
    CHECK_THAT(finding_on("", failed_probe_with(ha::verdict::absent, ha::errc::check_late)),
               Catch::Contains("no response within connect_timeout"));
}

TEST_CASE("A failed login is reported with the user, the server, PostgreSQL's message and a fix")
{
    const auto wrong =
        refused_probe("28P01", "password authentication failed for user \"checker\"");
    CHECK(finding_on("", wrong) ==
          "node 1 (db1:5433): error: sr_check_user \"checker\" could not log in to database "
          "\"postgres\": "
          "password authentication failed for user \"checker\"; hint: Run pgtorii passwd -m -u "
          "checker -f pgpool.conf, or set sr_check_password = '...'. Also check the role's VALID "
          "UNTIL.\n");
    CHECK_THAT(finding_on("sr_check_password = 'x'\n", wrong),
               Catch::Contains("Set the correct password: sr_check_password = '...'"));
    CHECK_THAT(finding_on("", failed_probe_with(ha::verdict::refused, ha::errc::password_missing)),
               Catch::Contains("none is configured; hint: Run pgtorii passwd -m -u checker"));
    CHECK_THAT(
        finding_on("", refused_probe("28000", "no pg_hba.conf entry for host \"10.0.0.5\", user "
                                              "\"checker\", database \"postgres\"")),
        Catch::Contains("host postgres checker 10.0.0.5/32 scram-sha-256"));
    CHECK_THAT(
        finding_on("", refused_probe("28000", "kein pg_hba.conf-Eintrag für Host »fe80::1«")),
        Catch::Contains("host postgres checker fe80::1/128 scram-sha-256"));
    CHECK_THAT(finding_on("", refused_probe("28000", "no pg_hba.conf entry for host \"[local]\"")),
               Catch::Contains("local postgres checker scram-sha-256"));
    CHECK_THAT(finding_on("", refused_probe("28000", "role \"checker\" does not exist")),
               Catch::Contains("CREATE ROLE \"checker\" LOGIN"));
    CHECK_THAT(finding_on("", refused_probe("3D000", "database \"postgres\" does not exist")),
               Catch::Contains("Set sr_check_database = 'postgres'"));
    CHECK_THAT(finding_on("", refused_probe("42501", "permission denied")),
               Catch::Contains("GRANT CONNECT ON DATABASE \"postgres\" TO \"checker\""));
}

TEST_CASE("A server's message is printed on one line, without control characters")
{
    const auto reported =
        finding_on("", refused_probe("XX000", "\x1b[2J\n" + std::string(5'000, 'x')));
    CHECK(reported.find('\x1b') == std::string::npos);
    CHECK(std::count(reported.begin(), reported.end(), '\n') == 1);
    CHECK(reported.size() < 1'000);
}

TEST_CASE("Each user and database logs in once")
{
    const check_fixture fixture{
        "health_check_user = 'checker'\nhealth_check_period = 5\n"
        "recovery_user = 'checker'\nauth_query = 'x'\nauth_user = 'asker'\n"};
    const auto logins = logins_at(fixture.checked_config, fixture.checked_config.node(0));
    REQUIRE(logins.size() == 2);
    CHECK(logins[0].as.user == "checker");
    CHECK(logins[1].what == purpose::directory);
    CHECK(logins[1].as.application_name == "pgtorii check");
}

TEST_CASE("The hint for a failed login of recovery_user names recovery_password")
{
    check_fixture fixture{"recovery_user = 'root'\n"};
    fixture.facts.servers[0].other_logins.push_back(
        {.by = logins_at(fixture.checked_config, fixture.checked_config.node(0)).at(1),
         .observed = refused_probe("28P01", "no")});
    CHECK_THAT(fixture.findings(), Catch::Contains("recovery_user \"root\" could not log in") &&
                                       Catch::Contains("set recovery_password = '...'"));
}

TEST_CASE("A secret in pool_passwd that fails to log in is reported")
{
    using kind = core::credential::kind;
    const auto unsupported =
        failed_probe_with(ha::verdict::refused, ha::errc::authentication_unsupported);
    CHECK(finding_on(tested_password(kind::password, refused_probe("28P01", "wrong"))) ==
          "pool_passwd: error: could not log in with the stored password of user \"alice\" on node "
          "0: wrong; hint: Run "
          "pgtorii passwd -m -u alice -f pgpool.conf\n");
    CHECK_THAT(finding_on(tested_password(kind::md5, unsupported)),
               Catch::Contains("an MD5 hash cannot be used for SCRAM-SHA-256"));
    CHECK_THAT(
        finding_on(tested_password(kind::password, refused_probe("28000", "role does not exist"))),
        Catch::Contains("CREATE ROLE \"alice\" LOGIN"));
    auto verifier = tested_password(
        kind::verifier, failed_probe_with(ha::verdict::refused, ha::errc::password_missing));
    CHECK(finding_on(verifier).empty());
    verifier.is_same_verifier = true;
    CHECK(finding_on(verifier).empty());
    verifier.is_same_verifier = false;
    CHECK_THAT(finding_on(verifier), Catch::Contains("SCRAM verifier of user \"alice\""));
    // These errors are not reported: the password was right, or the user may have access to other
    // databases.
    CHECK(
        finding_on(tested_password(kind::password, refused_probe("42501", "no CONNECT"))).empty());
    CHECK(
        finding_on(tested_password(kind::password, refused_probe("28000", "no pg_hba.conf entry")))
            .empty());
}

TEST_CASE("A pool that exceeds a server's connection limit is reported with a size that fits")
{
    check_fixture fixture{"num_init_children = 32\nmax_pool = 4\n"};
    fixture.facts_at(1).connection_count_max = 200;
    CHECK_THAT(fixture.findings(),
               Catch::StartsWith("node 0 (db0:5432): warning: node 0 accepts 97 connections") &&
                   Catch::Contains("hint: Set num_init_children = 22. Alternatively: ") &&
                   !Catch::Contains("node 1"));
}

TEST_CASE("Watchdog nodes share the connections of a server")
{
    check_fixture fixture;
    fixture.checked_config.values.watchdog_nodes.assign(3, {.configured = true});
    CHECK_THAT(fixture.findings(), !Catch::Contains("accepts 97"));
    fixture.checked_config.values.use_watchdog = true;
    CHECK_THAT(fixture.findings(),
               Catch::Contains("but 3 watchdog nodes together may open up to 114") &&
                   Catch::Contains("Set num_init_children = 6."));
}

TEST_CASE("An inconsistent replication topology is reported in one line")
{
    check_fixture fixture;
    SECTION("no primary")
    {
        fixture.facts_at(0).in_recovery = fixture.facts_at(0).is_receiving = true;
        CHECK_THAT(fixture.findings(),
                   Catch::Contains("there is no primary: all servers are standbys"));
    }
    SECTION("two primaries")
    {
        fixture.facts_at(1).in_recovery = false;
        CHECK_THAT(fixture.findings(), Catch::Contains("nodes 0 and 1 are running as primaries"));
    }
    SECTION("another cluster")
    {
        fixture.facts_at(1).system_identifier = 8;
        CHECK_THAT(
            fixture.findings(),
            Catch::StartsWith("node 1 (db1:5433): error: server is not in the same cluster"));
    }
    SECTION("one server twice")
    {
        fixture.facts_at(1) = fixture.facts_at(0);
        CHECK_THAT(fixture.findings(), Catch::Contains("server is also configured as node 0"));
    }
    SECTION("a standby that doesn't stream")
    {
        fixture.facts_at(1).is_receiving = false;
        fixture.facts_at(0).receivers.clear();
        CHECK_THAT(fixture.findings(), Catch::Contains("is not streaming from the primary") &&
                                           Catch::Contains("must point to db0, port 5432"));
    }
    CHECK(std::ranges::count(fixture.findings(), '\n') == 1);
}

TEST_CASE("An application_name that matches no standby is reported")
{
    check_fixture fixture;
    fixture.facts_at(0).receivers[0].application_name = "walreceiver";
    CHECK(
        fixture.findings() ==
        "pgpool.conf: warning: backend_application_name1 = 'second' matches no standby: "
        "pg_stat_replication of node 0 has \"walreceiver\"; hint: Set backend_application_name1 = "
        "'walreceiver', or set application_name=second in primary_conninfo of node 1.\n");
}

TEST_CASE("Privileges that sr_check_user lacks are reported")
{
    check_fixture fixture{"auto_promote = on\n"};
    for (auto& each : fixture.facts.servers) each.rights = user_privileges{false, true};
    CHECK_THAT(fixture.findings(), Catch::Contains("ALTER ROLE \"checker\" SUPERUSER"));
    check_fixture other;
    for (auto& each : other.facts.servers) each.rights = user_privileges{false, false};
    CHECK_THAT(other.findings(), Catch::Contains("GRANT pg_monitor TO \"checker\""));
}

TEST_CASE("Missing prerequisites of online recovery are reported")
{
    check_fixture fixture{"recovery_user = 'checker'\nrecovery_1st_stage_command = 'copy'\n"};
    fixture.facts.recovery = recovery_facts{};
    CHECK(fixture.findings().empty());
    fixture.facts.recovery = recovery_facts{false, false, false, false};
    const auto reported = fixture.findings();
    CHECK(std::ranges::count(reported, '\n') == 4);
    CHECK_THAT(reported, Catch::Contains("CREATE EXTENSION pgpool_recovery") &&
                             Catch::Contains("no script \"copy\"") &&
                             Catch::Contains("no script \"pgpool_remote_start\""));
}

TEST_CASE("The detection time follows from the periods, timeouts and retries")
{
    using Catch::Contains;
    const auto detection_text_for = [](const std::string& more) {
        return describe_detection(check_fixture{more}.checked_config);
    };
    CHECK_THAT(detection_text_for(""), Contains("20 s for a lost host, and 30 s"));
    const std::string retried = "health_check_period = 5\nhealth_check_max_retries = 2\n";
    CHECK_THAT(detection_text_for(retried), Contains("42 s for a lost host, and 67 s"));
    CHECK_THAT(detection_text_for(retried + "health_check_timeout = 2\nconnect_timeout = 1500"),
               Contains("11.5 s for a lost host, and 13 s"));
    CHECK_THAT(detection_text_for("health_check_period = 600"),
               Contains("30 s for a lost host, and 50 s"));
    CHECK_THAT(detection_text_for("health_check_timeout1 = 0"),
               Contains("node 1, because health_check_timeout"));
    CHECK_THAT(detection_text_for("sr_check_period = 0"), Contains("no time limit for node 0"));
}

TEST_CASE("A candidate is ready only if everything was verified")
{
    check_fixture fixture{"auto_promote = on"};
    for (auto& each : fixture.facts.servers) {
        each.role_check.observed.facts.may_alter_system = true;
        each.role_check.observed.facts.hot_standby_settings = {100, 8, 1, 0, 64};
        each.survey.is_known = true;
        each.survey.client_hba_hash = "same";
    }
    auto& stream = fixture.facts.servers[0].rehearsal.streams[1];
    stream.what = stream_test::outcome::connected;
    std::string expected = "ready";
    SECTION("nothing is wrong") {}
    SECTION("a host has no psql")
    {
        stream = {.cause = "no psql"};
        expected = "no problem found; not verified: replication to node 0 (no psql)";
    }
    SECTION("max_wal_senders is too low")
    {
        fixture.facts_at(0).hot_standby_settings[2] = fixture.facts_at(1).hot_standby_settings[2] =
            0;
        expected = "at risk: it will lack WAL senders";
    }
    SECTION("a setting is lower than on the primary")
    {
        fixture.facts_at(1).hot_standby_settings[4] = 32;
        expected = "at risk: it can shut down";
    }
    SECTION("allow_alter_system is off")
    {
        fixture.facts_at(1).may_alter_system = false;
        expected = "at risk: it cannot be sealed";
    }
    CHECK(rehearse_failovers(fixture.checked_config, fixture.facts, {}).predictions ==
          std::vector{"failover to node 1 (db1:5433): " + expected});
}

TEST_CASE("Hints suit a cluster manager and discovered nodes")
{
    using Catch::Contains;
    const auto absent = failed_probe_with(ha::verdict::absent, ha::errc::connection_lost);
    CHECK_THAT(finding_on("", absent), Contains("pgtorii rejoin"));
    CHECK_THAT(finding_on("cluster_manager = none", absent),
               Contains("backend_port1. Use the cluster manager") && !Contains("rejoin"));

    check_fixture fixture{"cluster_manager = patroni"};
    fixture.facts_at(1).in_recovery = false;
    CHECK_THAT(fixture.findings(), Contains("patronictl") && !Contains("rejoin"));
    fixture.facts_at(0).slots.push_back({.name = "n", .is_physical = true, .restart_lsn = 1});
    const auto slots = admin::problems::find_slot_problems(
        fixture.checked_config, evidence_of(fixture.checked_config, fixture.facts).servers[0], {});
    CHECK(slots.at(0).grace.count() > 0);
    CHECK_THAT(slots.at(0).hint, !Contains("pg_drop"));

    fixture.checked_config.cluster.nodes[1].is_discovered = true;
    fixture.facts.servers[1].role_check.observed = absent;
    CHECK_THAT(fixture.findings(), Contains("backend_discovery") && !Contains("backend_hostname"));
    fixture.facts.servers[1].role_check.observed.failure = runtime::make_certificate_error(1);
    CHECK_THAT(fixture.findings(), Contains("backend_discovery_ssl_name"));
}
