#include "admin/pcp/pcp_commands.hpp"

#include "config/load/load.hpp"
#include "protocol/pcp_packet.hpp"

#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>

#include <cstdlib>
#include <ctime>

using namespace pgtorii;
using namespace std::string_literals;

namespace {

/// Returns the report of watchdog node 0. Node 1 is the leader.
ha::watchdog_report two_watchdog_nodes()
{
    ha::watchdog_report report{.is_on = true,
                               .self = 0,
                               .leader = 1,
                               .quorum = ha::watchdog_quorum::exists,
                               .votes_needed = 2,
                               .alive_count = 2,
                               .delegate_ip = "10.0.0.9"};
    for (const int id : {0, 1}) {
        const std::string host = id == 0 ? "a" : "b";
        report.members.push_back(
            {.id = id,
             .name = host + ":9999 Linux " + host,
             .hostname = host,
             .pgpool_port = 9999,
             .wd_port = 9000,
             .priority = id + 1,
             .state = id == 0 ? ha::watchdog_state::standby : ha::watchdog_state::leader});
    }
    return report;
}

/// A fake pgtorii process with two servers and one busy session.
class fake_proxy final : public core::operations, public core::cluster_operations {
public:
    explicit fake_proxy(const std::string& more = {})
    {
        ::setenv("TZ", "UTC", 1);
        ::tzset();
        auto outcome = config::load_text("pgpool.conf", R"(
backend_hostname0 = '10.0.0.1'
backend_port0 = 5432
backend_hostname1 = 'db2'
backend_port1 = 5433
health_check_period = 10
num_init_children = 2
max_pool = 1
)" + more + "\n");
        REQUIRE_FALSE(outcome.has_errors());
        settings_ = std::make_shared<const config::settings>(std::move(outcome.values));
        auto view = std::make_shared<ha::cluster_view>();
        view->primary = 0;
        view->nodes.resize(2);
        for (int id = 0; id < 2; ++id) {
            auto& node = view->nodes[static_cast<std::size_t>(id)];
            node.id = id;
            node.hostname = id == 0 ? "10.0.0.1" : "db2";
            node.port = 5432 + id;
            node.weight_normalized = 0.5;
            node.status = id == 0 ? ha::node_status::up : ha::node_status::down;
            node.role = id == 0 ? ha::node_role::primary : ha::node_role::standby;
            node.pg_role = node.role;
            node.answers = id == 0;
            node.replication_delay = 77;  // never shown for the primary
            node.last_status_change = std::chrono::system_clock::from_time_t(1'795'383'959);
        }
        view_ = std::move(view);
    }

    core::cluster_operations* cluster() const override { return cluster_; }
    core::database_operations* databases() const override { return nullptr; }
    const ha::cluster_view_ptr& view() const override { return view_; }
    core::cluster_details details() const override { return {}; }
    runtime::awaitable<std::optional<std::string>> ask_server(int, std::string) override
    {
        co_return std::nullopt;
    }
    runtime::awaitable<ha::connection_loan> borrow_connection(int, ha::check_login) override
    {
        co_return ha::connection_loan{};
    }
    runtime::awaitable<ha::outcome> set_pgbouncer_setting(std::string, std::string) override
    {
        co_return std::nullopt;
    }
    core::secret_failures last_secret_check() const override { return {}; }
    std::vector<std::string> unresolved_peers() const override { return {}; }
    ha::availability availability() const override { return ha::availability::serving; }
    void set_draining(bool /*is_draining*/) override {}
    void set_impaired(bool /*is_impaired*/) override {}
    runtime::awaitable<ha::outcome> hand_over(bool /*waits*/) override
    {
        co_return core::witness_refusal();
    }
    const settings_ptr& settings() const override { return settings_; }
    const runtime::tls_contexts& tls() const override { return tls_; }
    const core::session_stats& figures() const override { return figures_; }
    std::vector<core::node_counts> counters() const override { return {}; }
    core::internal_counts internal_queries(core::query_purpose) const override { return {}; }
    core::link_counts count_links() const override { return {}; }
    core::query_cache* cache() const override { return results.get(); }
    std::vector<core::pin_board::pin> pins() const override { return {}; }
    ha::failover_totals failover_totals() const override { return {}; }
    ha::watchdog_report watchdog() const override { return watchdog_report; }
    runtime::awaitable<ha::outcome> set_failover_paused(bool /*is_paused*/) override
    {
        co_return std::nullopt;
    }
    ha::outcome serve_alone() override { return std::nullopt; }
    runtime::awaitable<ha::outcome> adopt_slot(int /*node*/) override { co_return std::nullopt; }
    runtime::awaitable<ha::outcome> permit_restart(int /*node*/) override
    {
        co_return std::nullopt;
    }
    const core::paused_databases& paused() const override { return paused_; }
    void signal_session(std::uint32_t /*pid*/, core::session_signal /*what*/) override {}
    std::vector<core::pool_load> pool_loads() const override { return {}; }
    runtime::awaitable<std::optional<core::query_report>> report_queries() override
    {
        co_return std::nullopt;
    }
    void reset_queries() override {}
    runtime::awaitable<ha::outcome> barrier() override { co_return std::nullopt; }
    runtime::awaitable<std::optional<core::census>> list_sessions() override
    {
        if (is_stuck) co_return std::nullopt;
        core::session_facts session;
        session.pid = 4711;
        session.activity = core::session_activity::serving;
        session.user = "ann";
        session.database = "shop";
        session.client_host = "127.0.0.1";
        session.client_port = 59510;
        session.links = {{.node = 0, .backend_pid = 99}, {.node = 1, .backend_pid = 98}};
        session.statement = "SELECT pg_sleep(1)";
        session.statement_node = 1;
        core::session_facts leaving = session;
        leaving.pid = 4712;
        leaving.activity = core::session_activity::leaving;
        leaving.links.clear();
        core::census all;
        all.sessions = {session, leaving};
        all.link_count_max = 2;
        co_return all;
    }
    std::vector<ha::check_statistics> check_statistics() const override
    {
        ha::check_statistics checks;
        checks.total_count = 13;
        checks.success_count = 12;
        return {checks};
    }
    runtime::awaitable<ha::outcome> attach(int node) override
    {
        call_log += "attach" + std::to_string(node) + " ";
        co_return std::nullopt;
    }
    runtime::awaitable<ha::outcome> detach(int node, bool gracefully) override
    {
        if (node > 1) co_return ha::refusal{.message = "no such node"};
        call_log += (gracefully ? "drain" : "detach") + std::to_string(node) + " ";
        co_return std::nullopt;
    }
    runtime::awaitable<core::promotion_result> promote(core::promotion_request request) override
    {
        call_log +=
            "promote" + std::to_string(*request.node) + (request.is_graceful ? ",graceful " : " ");
        co_return core::promotion_result{.candidate = *request.node};
    }
    runtime::awaitable<ha::outcome> recover(int node) override
    {
        if (node == 0) co_return ha::refusal{.message = "node recovery failed"};
        call_log += "recover" + std::to_string(node) + " ";
        co_return std::nullopt;
    }
    std::vector<ha::failover_record> failovers() const override
    {
        return {{.epoch = 3,
                 .kind = "failover",
                 .node = 0,
                 .new_primary = 1,
                 .phases = {{"choosing", std::chrono::milliseconds{20}},
                            {"promoting", std::chrono::milliseconds{90}}},
                 .outcome = "done"}};
    }
    runtime::awaitable<core::reload_result> reload() override
    {
        call_log += "reload ";
        co_return reloaded;
    }
    const core::reload_result& last_reload() const override { return reloaded; }
    config::load_outcome preview_reload() const override { return {}; }
    core::reload_result reloaded;
    void stop(core::stop_mode /*mode*/) override { call_log += "stop "; }
    ha::outcome rotate_log() override
    {
        call_log += "rotate ";
        return std::nullopt;
    }
    runtime::awaitable<ha::outcome> broadcast_command(ha::cluster_command what) override
    {
        call_log += "others" + std::to_string(static_cast<int>(what)) + " ";
        co_return remote_outcome;
    }
    runtime::task_group& admin_tasks() override { return tasks_; }

    /// The answer to a command, or the refusal as "ERROR message / detail".
    std::string run_command(const admin::pcp_request& what)
    {
        std::string out;
        ha::outcome refused;
        // NOLINTNEXTLINE: the task group keeps the closure alive
        tasks_.spawn([&]() -> runtime::awaitable<> {
            refused = co_await admin::execute_pcp_command(*this, what, out);
        });
        context_.restart();
        context_.run();
        if (!refused) return out;
        CHECK(out.empty());
        return (refused->is_fatal ? "FATAL " : "ERROR ") + refused->message + " / " +
               refused->detail;
    }

    bool is_stuck = false;
    std::unique_ptr<core::query_cache> results;
    std::string call_log;
    ha::outcome remote_outcome;  // the result of a cluster-wide command on the other nodes
    ha::watchdog_report watchdog_report;

private:
    core::cluster_operations* cluster_ = this;
    boost::asio::io_context context_{1};
    runtime::task_group tasks_{context_.get_executor()};
    ha::cluster_view_ptr view_;
    runtime::tls_contexts tls_;
    core::session_stats figures_{1};
    core::paused_databases paused_;
    settings_ptr settings_;
};

/// The packets of an answer as "letter:text|text|text".
std::vector<std::string> packets_of(std::string_view answer)
{
    std::vector<std::string> found;
    while (!answer.empty()) {
        const auto next = protocol::next_pcp_packet(answer, 100'000);
        REQUIRE((next && next->has_value()));
        auto& text = found.emplace_back(1, (*next)->type);
        for (const auto each : protocol::pcp_strings((*next)->body))
            text.append(text.size() == 1 ? ":" : "|").append(each);
        answer.remove_prefix((*next)->size);
    }
    return found;
}

using packets = std::vector<std::string>;

}  // namespace

TEST_CASE("PCP reports nodes in the format of pcp_client_version")
{
    const admin::pcp_request all{.letter = 'I', .number = -1, .text = "-1"};
    const std::string first = "i:NodeInfo|10.0.0.1|5432|2|0|up|1073741823.500000|2|primary";
    const std::string second = "i:NodeInfo|db2|5433|3|0|down|1073741823.500000|3|unknown";
    CHECK(packets_of(fake_proxy{}.run_command(all)) ==
          packets{"i:ArraySize|2", first + "|0|0|||1795383959", second + "|0|77|||1795383959",
                  "i:CommandComplete"});
    CHECK(packets_of(fake_proxy{"pcp_client_version = 4.3"}.run_command(all)) ==
          packets{"i:ArraySize|2", first + "|0|||1795383959", second + "|77|||1795383959",
                  "i:CommandComplete"});
    CHECK(packets_of(fake_proxy{}.run_command({.letter = 'I', .number = 1, .text = "1"})).size() ==
          3);
    for (const int node : {2, 128, -2}) {
        const auto text = std::to_string(node);
        CHECK(fake_proxy{}.run_command({.letter = 'I', .number = node, .text = text}) ==
              "ERROR informing node info failed / invalid node ID : " + text);
    }
    CHECK(fake_proxy{}.run_command({.letter = 'L'}) ==
          "l\0\0\0\x16"s + "CommandComplete\0"s + "2\0"s);
}

TEST_CASE("PCP reports sessions in place of Pgpool-II's processes")
{
    fake_proxy proxy;
    CHECK(packets_of(proxy.run_command({.letter = 'N'})) == packets{"n:CommandComplete|1|4711"});

    const auto all = packets_of(proxy.run_command({.letter = 'P', .number = 0, .text = "0"}));
    REQUIRE(all.size() == 6);
    CHECK(all.front() == "p:ArraySize|4");
    CHECK(all[1].find("|Execute command|0|127.0.0.1|59510|") != std::string::npos);
    CHECK(all[2].find("|Execute command|0|127.0.0.1|59510|SELECT pg_sleep(1)") !=
          std::string::npos);

    const auto older = packets_of(fake_proxy{"pcp_client_version = 4.6"}.run_command(
        {.letter = 'P', .number = 0, .text = "0"}));
    CHECK(older[1].ends_with("|Execute command|0"));

    CHECK(packets_of(proxy.run_command({.letter = 'P', .number = 4711, .text = "4711"})).front() ==
          "p:ArraySize|2");
    CHECK(proxy.run_command({.letter = 'P', .number = 4712, .text = "4712"}) ==
          "ERROR informing process info failed / invalid process ID : 4712");
    proxy.is_stuck = true;
    CHECK(proxy.run_command({.letter = 'N'}).starts_with("ERROR "));
}

TEST_CASE("PCP reports the same health check statistics as SHOW")
{
    fake_proxy proxy;
    CHECK(packets_of(proxy.run_command({.letter = 'H', .number = 0})) ==
          packets{"h:CommandComplete|0|10.0.0.1|5432|up|primary|2026-11-22 21:45:59|13|12|0|0|0|"
                  "0.000000|0|0|0|0.000000||||"});
    CHECK(packets_of(proxy.run_command({.letter = 'H', .number = 1})).size() == 1);
    CHECK(proxy.run_command({.letter = 'H', .number = 2}) ==
          "ERROR informing health check stats info failed / stats data for node ID 2 does not "
          "exist");
    CHECK(proxy.run_command({.letter = 'H', .number = 3}) ==
          "ERROR informing health check stats info failed / invalid node ID 3");
}

TEST_CASE("PCP counts the rows of the pool status in binary")
{
    const auto answer = fake_proxy{}.run_command({.letter = 'B'});
    const auto found = packets_of(answer);
    const auto count = found.size() - 2;
    REQUIRE(count < 256);
    CHECK(answer.substr(0, 19) ==
          "b\0\0\0\x12"s + "ArraySize\0"s + "\0\0\0"s + static_cast<char>(count));
    CHECK(found[1].starts_with("b:ProcessConfig|backend_clustering_mode|1|"));
    CHECK(found.back() == "b:CommandComplete");
}

TEST_CASE("PCP commands are executed, and get Pgpool-II's replies")
{
    fake_proxy proxy;
    CHECK(packets_of(proxy.run_command({.letter = 'Z', .option = 'l'})) ==
          packets{"z:CommandComplete"});
    CHECK(packets_of(proxy.run_command({.letter = 'V', .option = 'l'})) ==
          packets{"v:CommandComplete"});
    CHECK(proxy.call_log == "reload rotate ");
    CHECK(proxy.run_command({.letter = 'F'}).empty());
    proxy.call_log.clear();
    CHECK(packets_of(proxy.run_command({.letter = 'C', .number = 1})) ==
          packets{"c:CommandComplete"});
    CHECK(packets_of(proxy.run_command({.letter = 'D', .number = 1})) ==
          packets{"d:CommandComplete"});
    CHECK(packets_of(proxy.run_command({.letter = 'd', .number = 0})) ==
          packets{"d:CommandComplete"});
    CHECK(packets_of(proxy.run_command({.letter = 'O', .number = 1})) ==
          packets{"c:CommandComplete"});
    CHECK(proxy.run_command({.letter = 'O', .number = 0}) == "ERROR node recovery failed / ");
    CHECK(proxy.call_log == "attach1 detach1 drain0 recover1 ");
    CHECK(proxy.run_command({.letter = 'D', .number = 2}) == "ERROR no such node / ");

    SECTION("a stop is answered before it begins")
    {
        CHECK(packets_of(proxy.run_command({.letter = 'T', .option = 'f'})) ==
              packets{"t:CommandComplete"});
        CHECK(proxy.call_log == "attach1 detach1 drain0 recover1 ");
        CHECK(admin::requested_stop_mode({.letter = 'T', .option = 'f'}) == core::stop_mode::fast);
        CHECK(admin::requested_stop_mode({.letter = 't', .option = 's'}) == core::stop_mode::smart);
        CHECK(proxy.run_command({.letter = 'T', .option = 'q'}) ==
              "ERROR PCP: error while processing shutdown request / invalid shutdown mode \"q\"");
    }
    SECTION("a cluster-wide command goes to the other watchdog nodes first")
    {
        proxy.call_log.clear();
        CHECK(packets_of(proxy.run_command({.letter = 'Z', .option = 'c'})) ==
              packets{"z:CommandComplete"});
        CHECK(packets_of(proxy.run_command({.letter = 'V', .option = 'c'})) ==
              packets{"v:CommandComplete"});
        CHECK(packets_of(proxy.run_command({.letter = 't', .option = 'f'})) ==
              packets{"t:CommandComplete"});
        CHECK(proxy.call_log == "others0 reload others1 rotate others3 ");
        proxy.call_log.clear();
        proxy.remote_outcome = ha::refusal{.message = "not all", .detail = "db3:9000: no"};
        CHECK(proxy.run_command({.letter = 'Z', .option = 'c'}) ==
              "ERROR PCP: error while processing reload config request for cluster / db3:9000: no");
        CHECK(proxy.call_log == "others0 reload ");
        CHECK(packets_of(proxy.run_command({.letter = 't', .option = 's'})) ==
              packets{"t:CommandComplete"});
        CHECK(proxy.run_command({.letter = 't', .option = 'q'}) ==
              "ERROR PCP: error while processing shutdown request / invalid shutdown mode \"q\"");
    }
    SECTION("only client_min_messages can be set")
    {
        CHECK(packets_of(proxy.run_command(
                  {.letter = 'A', .text = "client_min_messages", .value = "LOG"})) ==
              packets{"a:CommandComplete"});
        CHECK(proxy.run_command({.letter = 'A', .text = "client_min_messages", .value = "x"}) ==
              "ERROR PCP: set configuration parameter failed / invalid value \"x\" for parameter "
              "\"client_min_messages\"");
        CHECK(proxy.run_command({.letter = 'A', .text = "foo", .value = "log"}) ==
              "ERROR PCP: set configuration parameter failed / invalid parameter \"foo\"");
    }
    SECTION("invalid promotion requests are refused")
    {
        CHECK(proxy.run_command({.letter = 'J', .number = 7}) ==
              "ERROR could not process promote request / node id 7 is not valid");
        CHECK(proxy.run_command({.letter = 'j', .number = 0}) ==
              "FATAL invalid promote request / specified node is already primary node, can't "
              "promote node id 0");
        fake_proxy raw{"backend_clustering_mode = raw"};
        CHECK(raw.run_command({.letter = 'J', .number = 1}) ==
              "FATAL invalid pgpool mode for process promote request / not in streaming "
              "replication mode, can't promote node id 1");
    }
    SECTION("a standby is promoted; with -g open transactions may take longer")
    {
        proxy.call_log.clear();
        CHECK(packets_of(proxy.run_command({.letter = 'J', .number = 1})) ==
              packets{"d:CommandComplete"});
        CHECK(packets_of(proxy.run_command({.letter = 'j', .number = 1})) ==
              packets{"d:CommandComplete"});
        CHECK(proxy.call_log == "promote1 promote1,graceful ");
    }
    SECTION("the failover history is listed")
    {
        CHECK(packets_of(proxy.run_command({.letter = 'Y'})) ==
              packets{"y:ArraySize|1",
                      "y:Failover|3|failover|0|1|1970-01-01 00:00:00|110|"
                      "choosing 20 ms, promoting 90 ms|done||0||",
                      "y:CommandComplete"});
    }
    SECTION("no watchdog and no query cache")
    {
        CHECK(proxy.run_command({.letter = 'W', .number = -1}) ==
              "ERROR PCP: informing watchdog info failed / watchdog is not enabled");
        CHECK(proxy.run_command({.letter = 'G'}) == "ERROR query cache is not enabled / ");
    }
    SECTION("the watchdog status is returned as JSON")
    {
        proxy.watchdog_report = two_watchdog_nodes();
        CHECK(proxy.run_command({.letter = 'W', .number = 3}) ==
              "ERROR PCP: informing watchdog info failed / invalid watchdog index");
        const auto leader = R"({"ID":1,"State":4,"NodeName":"b:9999 Linux b","HostName":"b",)"
                            R"("StateName":"LEADER","Membership":0,"MembershipString":"MEMBER",)"
                            R"("DelegateIP":"10.0.0.9","WdPort":9000,"PgpoolPort":9999,)"
                            R"("Priority":2})"s;
        const auto answer = packets_of(proxy.run_command({.letter = 'W', .number = 1}));
        CHECK(answer == packets{R"(w:CommandComplete|{"RemoteNodeCount":1,)"
                                R"("MemberRemoteNodeCount":1,"NodesRequireForQuorum":2,)"
                                R"("QuorumStatus":1,"AliveNodeCount":1,"Escalated":0,)"
                                R"("LeaderNodeName":"b:9999 Linux b","LeaderHostName":"b",)"
                                R"("NodeCount":1,"WatchdogNodes":[)" +
                                leader + "]}"});
        const auto all = packets_of(proxy.run_command({.letter = 'W', .number = -1}));
        REQUIRE(all.size() == 1);
        CHECK(all.front().find(R"("NodeCount":2,"WatchdogNodes":[{"ID":0,"State":7,)") !=
              std::string::npos);
    }
}
