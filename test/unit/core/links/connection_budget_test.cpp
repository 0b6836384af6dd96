#include "core/links/connection_budget.hpp"

#include <catch2/catch.hpp>

#include <algorithm>

using namespace pgtorii;

namespace {

std::optional<core::budget_shortage> shortage(int children, int pools, int most, int clients = 0,
                                              std::vector<std::string> limits = {})
{
    config::settings values;
    values.num_init_children = children;
    values.max_pool = pools;
    values.role_check_period = {};
    values.max_client_connections = clients;
    values.node_connection_limit_list.items = std::move(limits);
    ha::node_view node;
    node.id = 1;
    node.connection_count_max = most;
    return core::find_budget_shortage(values, node);
}

}  // namespace

TEST_CASE("A server that lets in fewer connections than may be opened is told of, with the numbers")
{
    CHECK_FALSE(shortage(32, 4, 0));  // it does not tell
    CHECK_FALSE(shortage(32, 4, 132));
    const auto found = shortage(32, 4, 131);
    REQUIRE(found);
    CHECK(found->message == "node 1 accepts 131 connections, but pgtorii may open up to 132");
    CHECK(found->detail.find("32 * 4 = 128 for clients, and 4 for pgtorii itself") !=
          std::string::npos);
    CHECK(found->detail.find("max_client_connections") == std::string::npos);
    CHECK(shortage(32, 4, 131, 5000)->detail.find("At most 5000 clients") != std::string::npos);
    CHECK_FALSE(shortage(10, 0, 14));  // max_pool = 0 counts as 1
    CHECK(shortage(2147483647, 2, 100));
}

TEST_CASE("A limit of the node's own is what is held against the server's")
{
    CHECK_FALSE(shortage(32, 4, 52, 0, {"0:500", "1:50"}));
    const auto found = shortage(32, 4, 51, 0, {"0:500", "1:50"});
    REQUIRE(found);
    CHECK(found->message == "node 1 accepts 51 connections, but pgtorii may open up to 52");
    CHECK(found->detail.find("node_connection_limit_list allows 50 for clients, and 2 for") == 0);
    CHECK(found->hint.find("lower the limit in node_connection_limit_list") != std::string::npos);
    // One that is above the product changes nothing.
    CHECK_FALSE(shortage(32, 4, 132, 0, {"1:500"}));
    CHECK(shortage(32, 4, 131, 0, {"1:500"})->detail.find("= 128 for clients") !=
          std::string::npos);
    CHECK(shortage(32, 4, 131)->hint.find("node_connection_limit_list") != std::string::npos);
}

TEST_CASE("reserved_connections leaves less than num_init_children for clients")
{
    config::settings values;
    values.num_init_children = 32;
    const auto limits_with = [&values](int reserved, int clients) {
        values.reserved_connections = reserved;
        values.max_client_connections = clients;
        return core::client_limits_of(values, 20'000);
    };
    CHECK(limits_with(0, 0).client_count > 10'000);
    CHECK_FALSE(limits_with(0, 0).is_reserved);
    CHECK(limits_with(1, 0).client_count == 31);
    CHECK(limits_with(1, 0).is_reserved);
    CHECK(limits_with(1, 20).client_count == 20);
    CHECK_FALSE(limits_with(1, 20).is_reserved);
    CHECK(limits_with(32, 0).client_count == 0);
    CHECK(limits_with(40, 0).client_count == 0);
    CHECK(limits_with(40, 0).login_count > 0);  // who comes is told
}

TEST_CASE("Clients leave file descriptors for servers and checks")
{
    config::settings values;
    values.num_init_children = 32;
    values.max_pool = 4;
    values.login_count_max = 5'000;
    values.backends.resize(3);
    for (const std::size_t files : {1'024, 4'096, 20'000, 1'000'000}) {
        const auto found = core::client_limits_of(values, files);
        CAPTURE(files, found.client_count, found.connection_count);
        CHECK(found.connection_count + 3 * (32 * 4 + 4) < files);
        CHECK(found.client_count + 100 < found.connection_count);  // for cancel requests
        CHECK(found.client_count + 1'000 > files);
    }
    CHECK(core::client_limits_of(values, 1'024).client_count > 300);
    CHECK(core::client_limits_of(values, 0).client_count == 1);
    CHECK(core::client_limits_of(values, 20'000).login_count == 5'000);
    values.num_init_children = 500;
    CHECK(core::client_limits_of(values, 20'000).connection_count < 20'000 - 3 * 500 * 4);
    values.num_init_children = 50'000;
    CHECK(core::client_limits_of(values, 20'000).client_count == 7'500);
}

TEST_CASE("With few open files, clients get three quarters of what the servers leave")
{
    config::settings values;
    values.num_init_children = 32;
    values.max_pool = 4;
    values.backends.resize(1);
    CHECK(core::client_limits_of(values, 1'024).client_count == 556);
}

TEST_CASE("Each feature with a connection of its own is counted")
{
    config::settings values;
    CHECK(core::own_connection_count(values) == 5);
    values.backends.resize(2);
    CHECK(core::own_connection_count(values) == 6);
    values.auth_query = "SELECT";
    values.causal_reads = config::causality::global;
    CHECK(core::own_connection_count(values) == core::own_connection_count_max);
}

TEST_CASE("Configured limits of clients hold where the open files allow more")
{
    config::settings values;
    values.max_client_connections = 20;
    values.login_count_max = 5'000;
    CHECK(core::client_limits_of(values, 1'000'000).client_count == 20);
    CHECK(core::client_limits_of(values, 1'000'000).login_count == 60);
    values.login_count_max = 7;
    CHECK(core::client_limits_of(values, 1'000'000).login_count == 7);
}
