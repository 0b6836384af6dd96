#include "admin/problems/lookup_probe.hpp"

#include "ha/client/login_io.hpp"
#include "ha/client/probe_io.hpp"
#include "protocol/server_refusal.hpp"

#include <memory>
#include <utility>

namespace pgtorii::admin::problems {

namespace {

constexpr std::chrono::seconds lookup_test_timeout{8};

std::optional<ha::login_rejection> rejection_of(const ha::sql_client& client)
{
    const auto& login = client.login();
    if (client.login_outcome() != ha::server_login::outcome::refused || login.is_server_broken() ||
        protocol::is_server_unavailable(login.sqlstate()))
        return std::nullopt;
    return ha::login_rejection{client.failure(), login.sqlstate(), login.message()};
}

/// Runs auth_query, and notes its error in `test`. Returns false if the connection has failed.
runtime::awaitable<bool> run_auth_query(runtime::control_connection& connection,
                                        ha::sql_client& client, std::string_view auth_query,
                                        lookup_test& test)
{
    // Without a timeout, each test of a query that waits for a lock would leave a backend behind.
    client.execute({{.text = "SELECT pg_catalog.set_config('statement_timeout', '5s', true)"},
                    {.text = auth_query, .parameters = {client.login().as().user}}});
    const auto failure = co_await ha::converse(connection, client);
    if (client.error() && !client.error()->is_fatal) test.query_sqlstate = client.error()->sqlstate;
    test.query_error = client.refusal();
    co_return !failure && !client.failure();
}

}  // namespace

runtime::awaitable<lookup_test> test_lookup(runtime::executor executor,
                                            std::vector<ha::node_view> servers, ha::check_login as,
                                            std::string auth_query, runtime::tls_context_ptr tls)
{
    lookup_test test;
    for (const auto& server : servers) {
        const auto connection = std::make_shared<runtime::control_connection>(executor);
        ha::sql_client client{as};
        const ha::login_target target{server.addresses,       server.hostname, server.port, tls,
                                      server.connect_timeout, server.ssl_name};
        const auto failure = co_await ha::connect_and_log_in(*connection, client, target,
                                                             clock::now() + lookup_test_timeout);
        if (!failure && !client.failure() && !auth_query.empty())
            static_cast<void>(co_await run_auth_query(*connection, client, auth_query, test));
        ha::disconnect(*connection);
        if (test.node < 0) {
            test.node = server.id;
            test.rejection = rejection_of(client);
        }
        test.is_rejected_by_all = rejection_of(client).has_value();
        if (!test.is_rejected_by_all) break;
    }
    co_return test;
}

runtime::awaitable<lookup_test> test_lookup(ha::connection_loan loan, int node, ha::check_login as,
                                            std::string auth_query)
{
    lookup_test test{.node = node};
    auto& connection = *loan.connection;
    bool is_clean = auth_query.empty();
    ha::sql_client client{std::move(as)};
    client.skip_login();
    connection.set_deadline(clock::now() + lookup_test_timeout);
    if (!is_clean && co_await run_auth_query(connection, client, auth_query, test)) {
        client.query("DISCARD ALL");  // undoes whatever auth_query has done to the session
        const auto failure = co_await ha::converse(connection, client);
        is_clean = !failure && !client.failure() && client.refusal().empty();
    }
    connection.set_deadline(clock::time_point::max());
    if (is_clean)
        loan.give_back();
    else
        ha::disconnect(connection);
    co_return test;
}

}  // namespace pgtorii::admin::problems
