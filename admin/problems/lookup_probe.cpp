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
        if (!failure && !exchange.failure() && !auth_query.empty()) {
            exchange.ask(auth_query, as.user);
            static_cast<void>(co_await ha::converse(*connection, exchange));
            test.query_sqlstate = exchange.query_sqlstate();
            test.query_error = exchange.refusal();
        }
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

}  // namespace pgtorii::admin::problems
