#include "ha/client/login_io.hpp"

#include "ha/client/password_source_io.hpp"
#include "ha/client/probe_io.hpp"

#include <memory>
#include <optional>
#include <utility>

namespace pgtorii::ha {
namespace {

runtime::awaitable<password_answer> next_password(runtime::executor home,
                                                  password_attempts& attempts)
{
    const auto answer = std::make_shared<std::optional<password_answer>>();
    const auto wake = std::make_shared<runtime::timer>(home, clock::time_point::max());
    attempts.request_next([answer, wake](password_answer given) {
        *answer = std::move(given);
        wake->cancel();
    });
    (void)co_await wake->async_wait(runtime::tuple_token);
    co_return answer->value_or(password_answer{});
}

}  // namespace

runtime::awaitable<error_code> connect_and_log_in(runtime::control_connection& connection,
                                                  sql_client& client, const login_target& target,
                                                  clock::time_point deadline)
{
    const auto failure =
        co_await connect(connection, target.addresses, target.certificate_name(), target.tls,
                         target.connect_timeout, deadline, target.preamble);
    if (failure) co_return failure;
    co_return co_await complete_login(connection, client, target, deadline);
}

runtime::awaitable<error_code> complete_login(runtime::control_connection& connection,
                                              sql_client& client, const login_target& target,
                                              clock::time_point deadline)
{
    const auto home = connection.stream.get_executor();
    auto* const source = password_source::of(home);
    const auto& as = client.login().as();
    if (!source || !as.allows_password_command || !source->covers(as.user))
        co_return co_await converse(connection, client);
    const auto limit = deadline - clock::now();
    password_attempts attempts{*source, {as.user, target.host, target.port}, deadline};
    for (;;) {
        client.restart_login(attempts.current() ? attempts.current()->view() : std::string_view{},
                             connection.is_private());
        auto failure = co_await converse(connection, client);
        if (client.login().is_password_accepted()) attempts.on_accepted();
        if (failure || !client.login().needs_other_password()) co_return failure;
        connection.set_deadline(clock::time_point::max());
        connection.drop();
        const auto answer = co_await next_password(home, attempts);
        if (!attempts.take(answer)) {
            client.give_up_login(answer.failure);
            co_return error_code{};
        }
        const auto until = deadline == clock::time_point::max() ? deadline : clock::now() + limit;
        failure = co_await connect(connection, target.addresses, target.certificate_name(),
                                   target.tls, target.connect_timeout, until);
        if (failure) co_return failure;
    }
}

}  // namespace pgtorii::ha
