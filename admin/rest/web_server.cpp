#include "admin/rest/web_server.hpp"

#include "admin/rest/web_access.hpp"
#include "core/runtime/log.hpp"

#include <boost/asio/deferred.hpp>
#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <chrono>
#include <span>
#include <utility>

namespace pgtorii::admin {

namespace {

namespace asio = boost::asio;
using config::message_level;
using runtime::awaitable;
using runtime::tuple_token;

/// From its first byte to its last, a request may take so long.
constexpr std::chrono::seconds request_limit{10};
/// A connection may be silent for so long between two requests, and before the first one.
constexpr std::chrono::seconds idle_limit{60};

void log_rest(message_level level, std::string_view message, std::string_view hint = {})
{
    runtime::log::write(level, {.application = "rest", .process_kind = "REST"},
                        {.message = message, .hint = hint});
}

/// What a client does, or tries.
void log_guest(const core::peer_address& from, message_level level, std::string_view message)
{
    const auto context = fmt::format("REST client host={} port={}", from.host, from.port);
    runtime::log::write(level,
                        {.application = "rest",
                         .process_kind = "REST",
                         .remote_host = from.host,
                         .remote_port = from.port},
                        {.message = message, .context = context});
}

}  // namespace

/// A client, for as long as its task exists.
struct web_server::guest {
    guest(guest_list& among, const std::shared_ptr<guest_line>& connection)
        : place(among, connection),
          line(*connection)
    {
    }

    guest_list::stay place;
    guest_line& line;
    web_reader reader;
    std::string input;
    std::string out;
    bool is_within = false;  // a request, whose time is running
};

web_server::web_server(core::operations& gate, std::string config_file, std::string users_file)
    : gate_(gate),
      house_{.gate = gate, .config_file = std::move(config_file)},
      users_file_(std::move(users_file))
{
}

void web_server::start()
{
    open_listeners();
    for (const auto& each : listeners_) {
        log_rest(message_level::log, fmt::format("listening on {} for REST", each.name()));
        gate_.admin_tasks().spawn([this, &each] {
            return core::accept_from(each, [this](core::arrival who) { take_in(std::move(who)); });
        });
    }
}

void web_server::open_listeners()
{
    const auto& settings = *gate_.settings();
    if (settings.rest_port == 0) return;
    if (settings.rest_ssl && !gate_.tls().clients) {
        log_rest(message_level::warning, "REST: there is no certificate for HTTPS, and so no REST",
                 "Set ssl, ssl_cert and ssl_key, or rest_ssl to off.");
        return;
    }
    auto by_tcp = core::listening_socket::open_tcp(settings.rest_listen_addresses.items,
                                                   settings.rest_port, core::steady_backlog);
    listeners_ = std::move(by_tcp.opened);
    for (const auto& wrong : by_tcp.failures)
        log_rest(message_level::warning, fmt::format("REST: {}", wrong.what()), wrong.hint);
}

void web_server::take_in(core::arrival client)
{
    if (!guests_.has_room()) {
        const auto words = to_bytes(web_error(503, "there are too many clients"), false, false);
        const auto told = runtime::send_some(client.socket.get(), std::as_bytes(std::span{words}));
        static_cast<void>(told);
        return;
    }
    auto& tasks = gate_.admin_tasks();
    try {
        const auto line = std::make_shared<guest_line>(std::move(client.socket),
                                                       std::move(client.from), tasks.home());
        const auto who = std::make_shared<guest>(guests_, line);
        tasks.spawn([this, who] { return serve(who); });
    } catch (const boost::system::system_error& wrong) {
        log_rest(message_level::warning,
                 fmt::format("REST: a client can't be served: {}", wrong.what()));
    }
}

awaitable<> web_server::serve(std::shared_ptr<guest> who)
{
    who->line.arm(request_limit);
    if (gate_.settings()->rest_ssl) {
        const auto context = gate_.tls().clients;
        if (!context || !co_await who->line.encrypt(context)) co_return;
    }
    who->line.arm(idle_limit);
    for (bool goes_on = true; goes_on;) {
        goes_on = co_await take_step(*who);
        who->place.refresh();
        // One that never stops asking leaves turns to others.
        co_await asio::post(gate_.admin_tasks().home(), asio::deferred);
    }
}

/// Serves the client's next request, or waits for more of it. False: the connection ends with that.
awaitable<bool> web_server::take_step(guest& who)
{
    const auto step = who.reader.next(who.input);
    switch (step) {
    case web_reader::step::wait: {
        const bool has_begun = who.reader.is_within() || !who.input.empty();
        if (has_begun && !std::exchange(who.is_within, true)) who.line.arm(request_limit);
        co_return co_await who.line.receive(who.input);
    }
    case web_reader::step::invite:
        who.out = "HTTP/1.1 100 Continue\r\n\r\n";
        co_return co_await who.line.send(who.out);
    case web_reader::step::refuse: {
        who.out = to_bytes(who.reader.refusal(), false, false);
        const bool is_told = co_await who.line.send(who.out);
        static_cast<void>(is_told);
        co_return false;
    }
    case web_reader::step::request: break;
    }
    who.is_within = false;
    who.line.disarm();
    who.line.is_served = true;
    const auto request = who.reader.request();
    const auto told = co_await answer(who, request);
    who.line.is_served = false;
    who.line.arm(idle_limit);
    who.out = to_bytes(told, request.keeps_alive, request.method == "HEAD");
    const bool is_sent = co_await who.line.send(who.out);
    co_return is_sent&& request.keeps_alive;
}

awaitable<web_answer> web_server::answer(guest& who, const web_request& request)
{
    if (is_from_other_site(request))
        co_return web_error(403, "requests that pages of other sites make are refused");
    auto found = find_route(request);
    if (!found.route) co_return std::move(found.refusal);
    const auto settings = gate_.settings();
    auto needs = found.route->needs;
    if (found.route->path == "/metrics" && settings->rest_open_metrics) needs = web_right::none;
    web_visitor visitor;
    if (needs != web_right::none) {
        visitor = find_visitor(request.authorization, *settings,
                               [this] { return config::load_pcp_conf(users_file_).users; });
        if (visitor.right < needs) co_return co_await refuse(who, request, visitor);
        who.line.is_known = true;
    }
    if (!found.route->deed.empty()) {
        const auto id = found.node < 0 ? std::string{} : fmt::format(" {}", found.node);
        log_guest(
            who.line.address(), message_level::log,
            fmt::format("REST user \"{}\" asks to {}{}", visitor.name, found.route->deed, id));
    }
    co_return co_await serve_call(house_, *found.route, found.node, request);
}

/// One that guesses passwords waits for the answer.
awaitable<web_answer> web_server::refuse(guest& who, const web_request& request,
                                         const web_visitor& visitor)
{
    if (visitor.right != web_right::none) co_return web_error(403, "this token may only read");
    if (visitor.is_denied) {
        log_guest(who.line.address(), message_level::warning,
                  fmt::format("REST: authentication failed for user \"{}\"", visitor.name));
        runtime::timer pause{gate_.admin_tasks().home(), gate_.settings()->auth_delay};
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
    co_return ask_for_credentials(request);
}

}  // namespace pgtorii::admin
