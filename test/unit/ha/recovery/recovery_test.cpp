#include "ha/recovery/recovery_plan.hpp"
#include "ha/recovery/recovery_queries.hpp"
#include "ha/view/error.hpp"
#include "protocol/byte_reader.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <string>
#include <variant>

using namespace pgtorii;
using namespace pgtorii::ha;
using protocol::message_buffer;

namespace {

/// Node 0 is the primary, 1 a standby that serves, 2 is down and 3 is not configured.
cluster_view four_nodes()
{
    cluster_view view;
    view.primary = 0;
    for (int id = 0; id < 4; ++id) {
        node_view node;
        node.id = id;
        node.hostname = "server" + std::to_string(id);
        node.port = 5432 + id;
        node.data_directory = "/data" + std::to_string(id);
        view.nodes.push_back(node);
    }
    view.nodes[0].status = node_status::up;
    view.nodes[1].status = node_status::waiting;
    view.nodes[2].status = node_status::down;
    return view;
}

config::settings settings_of_recovery()
{
    config::settings settings;
    settings.backend_clustering_mode = config::clustering_mode::streaming_replication;
    settings.recovery_1st_stage_command = "copy.sh";
    settings.recovery_user = "boss";
    settings.recovery_password = "TEXTsecret";
    settings.recovery_timeout = std::chrono::seconds(90);
    return settings;
}

std::string text_of(const refusal& why)
{
    return why.detail.empty() ? why.message : why.message + " / " + why.detail;
}

std::string recovery_outcome_for(const cluster_view& view, const config::settings& settings,
                                 int node)
{
    const auto planned = plan_recovery(view, settings, node);
    const auto* const refused = std::get_if<refusal>(&planned);
    return refused ? text_of(*refused) : "a plan";
}

recovery_plan plan_for_node_2()
{
    return std::get<recovery_plan>(plan_recovery(four_nodes(), settings_of_recovery(), 2));
}

void log_in(sql_client& session)
{
    const std::array<std::byte, 4> secret{};
    message_buffer reply;
    reply.authentication_ok().backend_key_data(1234, secret).ready_for_query('I');
    session.on_sent();
    session.on_bytes(reply.bytes());
}

/// Returns the bytes that were sent, with each zero byte replaced by "|".
std::string sent_text(sql_client& session)
{
    auto sent = std::string(protocol::as_text(session.output()));
    session.on_sent();
    std::ranges::replace(sent, '\0', '|');
    return sent;
}

}  // namespace

TEST_CASE("Only a node that is down can be recovered")
{
    const auto view = four_nodes();
    const auto settings = settings_of_recovery();
    CHECK(recovery_outcome_for(view, settings, 2) == "a plan");
    CHECK(recovery_outcome_for(view, settings, 0) ==
          "process recovery request failed / primary server cannot "
          "be recovered by online recovery.");
    CHECK(recovery_outcome_for(view, settings, 1) == "node recovery failed, node id: 1 is alive");
    CHECK(recovery_outcome_for(view, settings, 3) == "node recovery failed, node id: 3 is unused");
    for (const int unknown : {-1, 4}) {
        CHECK(recovery_outcome_for(view, settings, unknown) ==
              "process recovery request failed / node id " + std::to_string(unknown) +
                  " is not valid");
    }
}

TEST_CASE("Recovery needs streaming replication and a primary")
{
    auto view = four_nodes();
    auto settings = settings_of_recovery();
    settings.backend_clustering_mode = config::clustering_mode::raw;
    CHECK(recovery_outcome_for(view, settings, 2) ==
          "process recovery request failed / recovery request is only allowed in replication and "
          "streaming replication modes.");
    settings.backend_clustering_mode = config::clustering_mode::streaming_replication;
    view.primary = -1;
    view.nodes[0].status = node_status::down;
    CHECK(recovery_outcome_for(view, settings, 2) ==
          "process recovery request failed / there is no primary server to copy from");
}

TEST_CASE("Online recovery logs in as recovery_user, and by default as postgres")
{
    CHECK(plan_for_node_2().login ==
          check_login{.user = "boss", .database = "postgres", .password = "secret"});
    auto settings = settings_of_recovery();
    settings.recovery_user.clear();
    settings.recovery_password.clear();
    settings.recovery_database = "template1";
    const auto planned = plan_recovery(four_nodes(), settings, 2);
    CHECK(std::get<recovery_plan>(planned).login ==
          check_login{.user = "postgres", .database = "template1", .password = ""});
}

TEST_CASE("The seven arguments of the recovery script are bound as parameters")
{
    auto plan = plan_for_node_2();
    plan.first_stage_command = "it's.sh";
    plan.source.hostname = "/run/postgresql";
    sql_client session(plan.login);
    log_in(session);
    recovery_queries::disable_timeouts(session);
    CHECK(sent_text(session).find("'statement_timeout'") != std::string::npos);
    message_buffer reply;
    reply.command_complete("SELECT 1").ready_for_query('I');
    session.on_bytes(reply.bytes());
    REQUIRE(session.is_done());

    recovery_queries::run_first_stage(session, plan);
    auto sent = sent_text(session);
    const auto bind = sent.find("SELECT pgpool_recovery(");
    REQUIRE(bind != std::string::npos);
    std::size_t at = sent.find("||", bind);  // the end of the query text
    REQUIRE(at != std::string::npos);
    for (const std::string_view value :
         {"it's.sh", "server2", "/data2", "5432", "2", "5434", "localhost"}) {
        INFO(value);
        const auto length = std::string("|||") + static_cast<char>(value.size());
        at = sent.find(length + std::string(value), at);
        REQUIRE(at != std::string::npos);
        at += length.size() + value.size();
    }
}

TEST_CASE("A failed recovery call keeps the primary's error message until the next call")
{
    const auto plan = plan_for_node_2();
    sql_client session(plan.login);
    log_in(session);
    recovery_queries::start_target(session, plan);
    CHECK(sent_text(session).find("SELECT pgpool_remote_start(") != std::string::npos);
    message_buffer reply;
    reply.error_response({.severity = "ERROR",
                          .sqlstate = "XX000",
                          .message = "pgpool_remote_start failed",
                          .detail = {},
                          .hint = {}});
    reply.ready_for_query('I');
    session.on_bytes(reply.bytes());
    REQUIRE(session.is_done());
    CHECK_FALSE(session.failure());
    CHECK(text_of(remote_start_failed(session.refusal())) ==
          "executing remote start failed with error: \"pgpool_remote_start failed\"");
    recovery_queries::start_target(session, plan);
    CHECK(session.refusal().empty());
}

TEST_CASE("A rejected login of recovery_user is reported with the primary's message")
{
    const auto plan = plan_for_node_2();
    sql_client session(plan.login);
    message_buffer reply;
    reply.error_response({.severity = "FATAL",
                          .sqlstate = "28000",
                          .message = "role \"boss\" does not exist",
                          .detail = {},
                          .hint = {}});
    session.on_bytes(reply.bytes());
    CHECK(session.failure() == errc::server_refused);
    CHECK(session.refusal() == "role \"boss\" does not exist");
}

TEST_CASE("A failed first recovery stage reports the command and the server's error")
{
    const auto plan = plan_for_node_2();
    CHECK(text_of(first_stage_failed(plan, "pgpool_recovery failed")) ==
          "executing recovery, execution of command failed at \"1st stage\" / command:\"copy.sh\"");
    CHECK(text_of(first_stage_failed(plan, "permission denied")) ==
          "executing recovery, execution of command failed at \"1st stage\" / command:\"copy.sh\": "
          "permission denied");
}

TEST_CASE("A recovered server that does not start is reported with Pgpool-II's message")
{
    CHECK(text_of(target_did_not_start(plan_for_node_2(), "Connection refused")) ==
          "recovery is checking if postmaster is started / postmaster on hostname:\"server2\" "
          "database:\"postgres\" user:\"boss\" failed to start in 90 second: Connection refused");
}
