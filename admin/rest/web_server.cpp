#include "admin/rest/web_server.hpp"

#include "admin/rest/web_access.hpp"
#include "config/auth/network_list.hpp"
#include "core/handover/address_clients.hpp"
#include "core/listen/control_socket.hpp"
#include "core/runtime/control/pid_file.hpp"
#include "core/runtime/log/log.hpp"

#include <boost/asio/deferred.hpp>
#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace pgtorii::admin {

namespace {

namespace asio = boost::asio;
using config::message_level;
using runtime::awaitable;
using runtime::tuple_token;

/// The maximum time from the first to the last byte of a request.
constexpr std::chrono::seconds rest_request_timeout{10};
/// The maximum idle time before the first request and between requests.
constexpr std::chrono::seconds rest_idle_timeout{60};

/// Logs a message with the client's address.
void log_client(const core::peer_address& from, message_level level, std::string_view message)
{
    const auto context = fmt::format("REST client host={} port={}", from.host, from.port);
    runtime::log::write(level,
                        {.application = "rest",
                         .process_kind = "REST",
                         .remote_host = from.host,
                         .remote_port = from.port},
                        {.message = message, .context = context});
}

std::string too_many_rest_clients()
{
    return to_bytes(web_error(503, "too many REST clients"), false, false);
}

}  // namespace

/// The state of one client connection, owned by its task.
struct web_server::client_state {
    admin_connection& connection;
    bool is_local;  // on a control socket, whose listener has checked the user
    web_reader reader{};
    std::string input{};
    std::string out{};
    bool has_partial_request = false;  // a request has begun, and rest_request_timeout applies
};

web_server::web_server(core::operations& proxy, const core::command_line& command_line,
                       const problems::supervisor_reports& supervisors)
    : proxy_(proxy),
      service_{.proxy = proxy, .command_line = command_line, .supervisors = supervisors},
      users_file_(command_line.pcp_file.string()),
      listener_({.name = "REST",
                 .origin = {.application = "rest", .process_kind = "REST"},
                 .too_many_clients = too_many_rest_clients,
                 .serve = [this](auto& admitted) { return serve(admitted, false); }}),
      control_listener_({.name = "commands",
                         .origin = {.application = "rest", .process_kind = "REST"},
                         .too_many_clients = too_many_rest_clients,
                         .serve = [this](auto& admitted) { return serve(admitted, true); },
                         .is_private = true})
{
}

void web_server::start()
{
    service_.problem_monitor.start();
    const auto& settings = *proxy_.settings();
    const auto& config_file = service_.command_line.config_file;
    if (!settings.pid_file_name.empty()) {
        control_listener_.open_control(core::control_socket_beside(
            runtime::pid_file_path(settings.pid_file_name, config_file)));
    }
    control_listener_.open_control(core::control_socket_for(config_file));
    control_listener_.start(proxy_.admin_tasks());

    if (settings.rest_port == 0 || !proxy_.cluster()) return;
    if (settings.rest_ssl && !proxy_.tls().clients) {
        listener_.warn("not listening: rest_ssl is on, but no certificate is configured",
                       "Set ssl, ssl_cert and ssl_key, or set rest_ssl to off.");
        return;
    }
    proxy_.admin_tasks().spawn([this] { return collect_samples(service_); });
    listener_.open_tcp(settings.rest_listen_addresses.items, settings.rest_port);
    listener_.start(proxy_.admin_tasks());
}

awaitable<> web_server::serve(admin_listener::client& admitted, bool is_local)
{
    client_state client{admitted.connection(), is_local};
    client.connection.set_timeout(rest_request_timeout);
    // Some load balancers send the header to the port of their health checks, too.
    if (config::network_list{proxy_.settings()->proxy_protocol_networks}.contains(
            client.connection.address().host)) {
        const bool is_skipped = co_await client.connection.skip_proxy_header(client.input);
        if (!is_skipped) co_return;
    }
    if (!is_local && proxy_.settings()->rest_ssl) {
        const auto context = proxy_.tls().clients;
        if (!context || !co_await client.connection.start_tls(context)) co_return;
    }
    client.connection.set_timeout(rest_idle_timeout);
    for (bool keeps_open = true; keeps_open;) {
        keeps_open = co_await process_input(client);
        admitted.refresh();
        // Yield, so that a client that keeps sending does not starve other tasks.
        co_await asio::post(proxy_.admin_tasks().home(), asio::deferred);
    }
}

/// Serves the client's next request, or waits for more input. Returns false to close the
/// connection.
awaitable<bool> web_server::process_input(client_state& client)
{
    const auto step = client.reader.next(client.input);
    switch (step) {
    case web_reader::step::wait: {
        const bool has_begun = client.reader.has_partial_request() || !client.input.empty();
        if (has_begun && !std::exchange(client.has_partial_request, true))
            client.connection.set_timeout(rest_request_timeout);
        co_return co_await client.connection.receive(client.input);
    }
    case web_reader::step::send_continue:
        client.out = "HTTP/1.1 100 Continue\r\n\r\n";
        co_return co_await client.connection.send(client.out);
    case web_reader::step::refuse: {
        client.out = to_bytes(client.reader.refusal(), false, false);
        const bool is_delivered = co_await client.connection.send(client.out);
        static_cast<void>(is_delivered);
        co_return false;
    }
    case web_reader::step::request: break;
    }
    client.has_partial_request = false;
    client.connection.clear_timeout();
    client.connection.is_busy = true;
    auto request = client.reader.request();
    request.local_address = core::local_address_of(client.connection.fd());
    const auto response = co_await answer(client, request);
    client.connection.is_busy = false;
    client.connection.set_timeout(rest_idle_timeout);
    client.out = to_bytes(response, request.keeps_alive, request.method == "HEAD");
    const bool is_sent = co_await client.connection.send(client.out);
    co_return is_sent&& request.keeps_alive;
}

awaitable<web_response> web_server::answer(client_state& client, const web_request& request)
{
    if (is_cross_site(request)) co_return web_error(403, "cross-site requests are not allowed");
    auto found = find_route(request);
    if (!found.route) co_return std::move(found.refusal);
    const auto settings = proxy_.settings();
    auto required_access = found.route->required_access;
    if (found.route->path == "/metrics" && settings->rest_open_metrics)
        required_access = web_access_level::none;
    web_identity identity;
    if (client.is_local) {
        identity = {.access = web_access_level::act, .name = "(control socket)"};
        client.connection.is_authenticated = true;
    } else if (found.route->required_access != web_access_level::none) {
        // Authenticate even with rest_open_metrics, because credentials add the pool metrics.
        identity = authenticate_client(request.authorization, *settings,
                                       [this] { return config::load_pcp_conf(users_file_).users; });
        if (identity.access < required_access) co_return co_await refuse(client, request, identity);
        if (identity.is_denied) co_await delay_denial(client, identity);
        if (identity.access != web_access_level::none) client.connection.is_authenticated = true;
    }
    if (!found.route->action.empty()) {
        const auto id = found.id < 0 ? std::string{} : fmt::format(" {}", found.id);
        log_client(
            client.connection.address(), message_level::log,
            fmt::format("REST user \"{}\" asks to {}{}", identity.name, found.route->action, id));
    }
    co_return co_await serve_call(service_, *found.route, found.id, request, identity.access);
}

awaitable<web_response> web_server::refuse(client_state& client, const web_request& request,
                                           const web_identity& identity)
{
    if (identity.access != web_access_level::none)
        co_return web_error(403, "permission denied: the token is read-only");
    if (identity.is_denied) co_await delay_denial(client, identity);
    co_return unauthorized_response(request);
}

/// Logs wrong credentials, and waits for auth_delay.
awaitable<> web_server::delay_denial(client_state& client, const web_identity& identity)
{
    log_client(client.connection.address(), message_level::warning,
               fmt::format("REST: authentication failed for user \"{}\"", identity.name));
    runtime::timer pause{proxy_.admin_tasks().home(), proxy_.settings()->auth_delay};
    const auto wait_result = co_await pause.async_wait(tuple_token);
    static_cast<void>(wait_result);
}

}  // namespace pgtorii::admin
