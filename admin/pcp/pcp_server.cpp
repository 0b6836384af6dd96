#include "admin/pcp/pcp_server.hpp"

#include "admin/pcp/pcp_answers.hpp"
#include "admin/pcp/pcp_commands.hpp"
#include "admin/pcp/pcp_rejoin_user.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/view/number_text.hpp"

#include <boost/asio/deferred.hpp>
#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <sys/random.h>
#include <utility>

namespace pgtorii::admin {

namespace {

namespace asio = boost::asio;
using config::message_level;
using runtime::awaitable;
using runtime::tuple_token;

/// The time limit for a PCP login if authentication_timeout is 0.
constexpr std::chrono::seconds default_pcp_login_timeout{60};

std::string too_many_pcp_clients()
{
    std::string packet;
    add_pcp_error(packet, {.message = "sorry, too many PCP clients already", .is_fatal = true});
    return packet;
}

pcp_conversation::salt random_salt()
{
    pcp_conversation::salt salt{};
    if (::getrandom(salt.data(), salt.size(), 0) != static_cast<ssize_t>(salt.size()))
        throw std::runtime_error{"could not generate random salt"};
    return salt;
}

}  // namespace

/// The state of one client connection, owned by its task.
struct pcp_server::client_state {
    admin_connection& connection;
    pcp_conversation conversation;
    std::string input{};
    std::string out{};
};

pcp_server::pcp_server(core::operations& proxy, std::string users_file,
                       problems::supervisor_reports& supervisors)
    : proxy_(proxy),
      supervisors_(supervisors),
      users_file_(std::move(users_file)),
      listener_({.name = "PCP",
                 .origin = {.application = "pcp_main", .process_kind = "PCP CHILD"},
                 .too_many_clients = too_many_pcp_clients,
                 .serve = [this](auto& admitted) { return serve(admitted); }})
{
}

void pcp_server::start()
{
    const auto& settings = *proxy_.settings();
    for (const auto& directory : settings.pcp_socket_dir)
        listener_.open_unix(directory, settings.pcp_port);
    listener_.open_tcp(settings.pcp_listen_addresses.items, settings.pcp_port);
    listener_.start(proxy_.admin_tasks());
}

awaitable<> pcp_server::serve(admin_listener::client& admitted)
{
    client_state client{
        admitted.connection(),
        pcp_conversation{{.load_users = [this] { return config::load_pcp_conf(users_file_); },
                          .make_salt = random_salt,
                          .users_file = users_file_}}};
    const auto settings = proxy_.settings();
    if (settings->log_pcp_processes) {
        log_client(client, message_level::log,
                   {.message = "new PCP connection", .is_asked_for = true});
    }
    const bool has_limit = settings->authentication_timeout.count() > 0;
    client.connection.set_timeout(has_limit ? settings->authentication_timeout
                                            : default_pcp_login_timeout);
    for (bool keeps_open = true; keeps_open;) {
        keeps_open = co_await process_input(client);
        admitted.refresh();
        // Yield, so that a client that keeps sending does not starve other tasks.
        co_await asio::post(proxy_.admin_tasks().home(), asio::deferred);
    }
    if (settings->log_pcp_processes) {
        log_client(client, message_level::log,
                   {.message = "PCP connection closed", .is_asked_for = true});
    }
}

/// Processes the client's next packet, or waits for more input. Returns false to close the
/// connection.
awaitable<bool> pcp_server::process_input(client_state& client)
{
    const auto step = client.conversation.next(client.input, client.out);
    client.connection.is_authenticated = client.conversation.is_logged_in();
    if (client.connection.is_authenticated) client.connection.clear_timeout();
    switch (step) {
    case pcp_conversation::step::wait: co_return co_await client.connection.receive(client.input);
    case pcp_conversation::step::answer: co_return co_await client.connection.send(client.out);
    case pcp_conversation::step::command: {
        const bool keeps_open = co_await execute(client);
        if (!co_await client.connection.send(client.out)) co_return false;
        co_return keeps_open;
    }
    case pcp_conversation::step::disconnect: co_return false;
    case pcp_conversation::step::refuse:
    case pcp_conversation::step::deny: break;
    }
    co_await log_rejection(client, step == pcp_conversation::step::deny);
    const bool is_delivered = co_await client.connection.send(client.out);
    static_cast<void>(is_delivered);
    co_return false;
}

/// Logs why the client is disconnected. After a wrong password, waits for auth_delay.
awaitable<> pcp_server::log_rejection(client_state& client, bool is_wrong_password)
{
    const auto& error = client.conversation.last_error();
    log_client(client, message_level::fatal, {.message = error.message, .detail = error.detail});
    if (!is_wrong_password) co_return;
    runtime::timer pause{proxy_.admin_tasks().home(), proxy_.settings()->auth_delay};
    const auto wait_result = co_await pause.async_wait(tuple_token);
    static_cast<void>(wait_result);
}

/// Executes a command and appends the response. Returns false to close the connection.
awaitable<bool> pcp_server::execute(client_state& client)
{
    const auto command = client.conversation.request();
    if (command.letter == 'h') {  // the activity of a server's supervisor
        supervisors_.note(ha::number_from<int>(command.text, 10).value_or(-1), command.value,
                          clock::now());
        add_pcp_success(client.out, 'h');
        co_return true;
    }
    if (const auto action = describe_action(command); !action.empty()) {
        log_client(client, message_level::log,
                   {.message = fmt::format("PCP user \"{}\" asks to {}", client.conversation.user(),
                                           action)});
    }
    client.connection.is_busy = true;
    const bool is_restricted = client.conversation.user() == proxy_.settings()->pcp_rejoin_user;
    const auto handler = is_restricted ? serve_rejoin_user : execute_pcp_command;
    const auto refused = co_await handler(proxy_, command, client.out);
    client.connection.is_busy = false;
    if (refused) {
        log_client(client, refused->is_fatal ? message_level::fatal : message_level::error,
                   {.message = refused->message, .detail = refused->detail});
        add_pcp_error(client.out, *refused);
        co_return !refused->is_fatal;
    }
    if (const auto mode = requested_stop_mode(command)) {
        // Send the response first, because the shutdown cancels this task.
        const bool is_sent = co_await client.connection.send(client.out);
        proxy_.stop(*mode);
        co_return is_sent;
    }
    co_return true;
}

void pcp_server::log_client(const client_state& client, message_level level,
                            runtime::log::entry what)
{
    const auto& address = client.connection.address();
    const auto context = fmt::format("PCP client host={} port={}", address.host, address.port);
    what.context = context;
    runtime::log::write(level,
                        {.application = "pcp_child",
                         .process_kind = "PCP WORKER",
                         .remote_host = address.host,
                         .remote_port = address.port},
                        what);
}

}  // namespace pgtorii::admin
