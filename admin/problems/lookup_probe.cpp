#include "admin/problems/lookup_probe.hpp"

#include "ha/client/login_io.hpp"
#include "ha/client/probe_io.hpp"
#include "protocol/server_messages.hpp"
#include "protocol/server_refusal.hpp"

#include <array>
#include <memory>
#include <utility>

namespace pgtorii::admin::problems {

namespace {

constexpr std::chrono::seconds lookup_test_timeout{8};

/// Runs auth_query, and discards its result.
class lookup_exchange final : public ha::server_talk {
public:
    explicit lookup_exchange(ha::check_login as) : server_talk(std::move(as)) {}

    void ask(std::string_view query, std::string_view user)
    {
        const std::array<std::optional<std::string_view>, 1> parameters{user};
        auto& out = begin_question();
        // Without a timeout, each test of a query that waits for a lock would leave a backend
        // behind.
        out.parse({}, "SELECT pg_catalog.set_config('statement_timeout', '5s', true)")
            .bind({}, {}, {})
            .execute({});
        out.parse({}, query).bind({}, {}, parameters).execute({}).sync();
    }

    /// Undoes whatever auth_query has done to the session.
    void reset_session() { begin_question().query("DISCARD ALL"); }

    const std::optional<ha::login_rejection>& rejection() const { return rejection_; }
    const std::string& query_sqlstate() const { return query_sqlstate_; }

private:
    void on_login_end(ha::server_login::outcome reached) override
    {
        const auto& state = login_state();
        if (reached == ha::server_login::outcome::refused && !state.is_server_broken() &&
            !protocol::is_server_unavailable(state.sqlstate()))
            rejection_ = ha::login_rejection{failure(), state.sqlstate(), state.message()};
    }
    void on_answer_message(char type, std::span<const std::byte> body) override
    {
        if (type == 'E') {
            const auto fields = protocol::read_error(body);
            if (!fields.is_fatal()) query_sqlstate_ = fields.sqlstate.value_or("");
        }
        server_talk::on_answer_message(type, body);
    }
    error_code on_row(std::span<const std::byte>) override { return {}; }
    void on_refusal() override {}

    std::optional<ha::login_rejection> rejection_;
    std::string query_sqlstate_;
};

/// Runs auth_query, and notes its error in `test`. Returns false if the connection has failed.
runtime::awaitable<bool> run_auth_query(runtime::control_connection& connection,
                                        lookup_exchange& exchange, std::string_view auth_query,
                                        lookup_test& test)
{
    exchange.ask(auth_query, exchange.login().as().user);
    const auto failure = co_await ha::converse(connection, exchange);
    test.query_sqlstate = exchange.query_sqlstate();
    test.query_error = exchange.refusal();
    co_return !failure && !exchange.failure();
}

}  // namespace

runtime::awaitable<lookup_test> test_lookup(runtime::executor executor,
                                            std::vector<ha::node_view> servers, ha::check_login as,
                                            std::string auth_query, runtime::tls_context_ptr tls)
{
    lookup_test test;
    for (const auto& server : servers) {
        const auto connection = std::make_shared<runtime::control_connection>(executor);
        lookup_exchange exchange{as};
        const ha::login_target target{server.addresses,       server.hostname, server.port, tls,
                                      server.connect_timeout, server.ssl_name};
        const auto failure = co_await ha::connect_and_log_in(*connection, exchange, target,
                                                             clock::now() + lookup_test_timeout);
        if (!failure && !exchange.failure() && !auth_query.empty())
            static_cast<void>(co_await run_auth_query(*connection, exchange, auth_query, test));
        ha::disconnect(*connection);
        if (test.node < 0) {
            test.node = server.id;
            test.rejection = exchange.rejection();
        }
        test.is_rejected_by_all = exchange.rejection().has_value();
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
    lookup_exchange exchange{std::move(as)};
    exchange.skip_login();
    connection.set_deadline(clock::now() + lookup_test_timeout);
    if (!is_clean && co_await run_auth_query(connection, exchange, auth_query, test)) {
        exchange.reset_session();
        const auto failure = co_await ha::converse(connection, exchange);
        is_clean = !failure && !exchange.failure() && exchange.refusal().empty();
    }
    connection.set_deadline(clock::time_point::max());
    if (is_clean)
        loan.give_back();
    else
        ha::disconnect(connection);
    co_return test;
}

}  // namespace pgtorii::admin::problems
