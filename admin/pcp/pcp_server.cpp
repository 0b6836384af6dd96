#include "admin/pcp/pcp_server.hpp"

#include "admin/pcp/pcp_commands.hpp"
#include "core/runtime/log.hpp"

#include <boost/asio/deferred.hpp>
#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <span>
#include <sys/random.h>
#include <sys/socket.h>
#include <utility>

namespace pgtorii::admin {

namespace {

namespace asio = boost::asio;
using config::message_level;
using runtime::awaitable;
using runtime::tuple_token;

constexpr unsigned socket_permissions = 0777;
/// Where authentication_timeout is off.
constexpr std::chrono::seconds login_limit{60};

void log(message_level level, std::string_view message, std::string_view detail = {},
         std::string_view hint = {})
{
    runtime::log::write(level, {.application = "pcp_main", .process_kind = "PCP CHILD"},
                        {.message = message, .detail = detail, .hint = hint});
}

pcp_conversation::salt random_salt()
{
    pcp_conversation::salt made{};
    if (::getrandom(made.data(), made.size(), 0) != static_cast<ssize_t>(made.size()))
        throw std::runtime_error{"the system has no random numbers"};
    return made;
}

}  // namespace

/// A client, for as long as its task exists.
struct pcp_server::guest {
    guest(guest_list& among, const std::shared_ptr<guest_line>& connection,
          pcp_conversation::surroundings around)
        : place(among, connection),
          line(*connection),
          talk(std::move(around))
    {
    }

    guest_list::stay place;
    guest_line& line;
    pcp_conversation talk;
    std::string input;
    std::string out;
};

pcp_server::pcp_server(core::operations& gate, std::string users_file)
    : gate_(gate),
      users_file_(std::move(users_file))
{
}

void pcp_server::start()
{
    open_listeners();
    for (const auto& each : listeners_) {
        log(message_level::log, fmt::format("listening on {} for PCP", each.name()));
        gate_.admin_tasks().spawn([this, &each] {
            return core::accept_from(each, [this](core::arrival who) { take_in(std::move(who)); });
        });
    }
}

void pcp_server::open_listeners()
{
    const auto& settings = *gate_.settings();
    const auto warn = [](const core::listen_failure& wrong) {
        log(message_level::warning, fmt::format("PCP: {}", wrong.what()), {}, wrong.hint);
    };
    for (const auto& directory : settings.pcp_socket_dir) {
        try {
            listeners_.push_back(core::listening_socket::open_unix(
                directory, settings.pcp_port, core::steady_backlog, socket_permissions, {}));
        } catch (const core::listen_failure& wrong) {
            warn(wrong);
        }
    }
    auto by_tcp = core::listening_socket::open_tcp(settings.pcp_listen_addresses.items,
                                                   settings.pcp_port, core::steady_backlog);
    std::ranges::move(by_tcp.opened, std::back_inserter(listeners_));
    std::ranges::for_each(by_tcp.failures, warn);
}

void pcp_server::take_in(core::arrival client)
{
    if (!guests_.has_room()) {
        std::string words;
        add_pcp_error(words, {.message = "sorry, too many PCP clients already", .is_fatal = true});
        const auto told = runtime::send_some(client.socket.get(), std::as_bytes(std::span{words}));
        static_cast<void>(told);
        return;
    }
    auto& tasks = gate_.admin_tasks();
    pcp_conversation::surroundings around{
        .load_users = [this] { return config::load_pcp_conf(users_file_); },
        .make_salt = random_salt,
        .users_file = users_file_};
    try {
        const auto line = std::make_shared<guest_line>(std::move(client.socket),
                                                       std::move(client.from), tasks.home());
        const auto who = std::make_shared<guest>(guests_, line, std::move(around));
        tasks.spawn([this, who] { return serve(who); });
    } catch (const boost::system::system_error& wrong) {
        log(message_level::warning, fmt::format("PCP: a client can't be served: {}", wrong.what()));
    }
}

awaitable<> pcp_server::serve(std::shared_ptr<guest> who)
{
    const auto settings = gate_.settings();
    if (settings->log_pcp_processes) {
        log_guest(*who, message_level::log,
                  {.message = "new PCP connection", .is_asked_for = true});
    }
    const bool has_limit = settings->authentication_timeout.count() > 0;
    who->line.arm(has_limit ? settings->authentication_timeout : login_limit);
    for (bool goes_on = true; goes_on;) {
        goes_on = co_await take_step(*who);
        who->place.refresh();
        // One that never stops asking leaves turns to others.
        co_await asio::post(gate_.admin_tasks().home(), asio::deferred);
    }
    if (settings->log_pcp_processes) {
        log_guest(*who, message_level::log,
                  {.message = "PCP connection closed", .is_asked_for = true});
    }
}

/// Takes the client's next packet, or waits for more of it. False: the connection ends with that.
awaitable<bool> pcp_server::take_step(guest& who)
{
    const auto step = who.talk.next(who.input, who.out);
    who.line.is_known = who.talk.is_logged_in();
    if (who.line.is_known) who.line.disarm();
    switch (step) {
    case pcp_conversation::step::wait: co_return co_await who.line.receive(who.input);
    case pcp_conversation::step::answer: co_return co_await who.line.send(who.out);
    case pcp_conversation::step::command: {
        const bool goes_on = co_await obey(who);
        if (!co_await who.line.send(who.out)) co_return false;
        co_return goes_on;
    }
    case pcp_conversation::step::leave: co_return false;
    case pcp_conversation::step::refuse:
    case pcp_conversation::step::deny: break;
    }
    co_await tell_refusal(who, step == pcp_conversation::step::deny);
    const bool is_told = co_await who.line.send(who.out);
    static_cast<void>(is_told);
    co_return false;
}

/// Logs why a client has to go. One that guesses passwords waits for it.
awaitable<> pcp_server::tell_refusal(guest& who, bool is_denial)
{
    const auto& told = who.talk.told();
    log_guest(who, message_level::fatal, {.message = told.message, .detail = told.detail});
    if (!is_denial) co_return;
    runtime::timer pause{gate_.admin_tasks().home(), gate_.settings()->auth_delay};
    const auto passed = co_await pause.async_wait(tuple_token);
    static_cast<void>(passed);
}

/// Carries out a command, and tells how. False: the connection ends with that.
awaitable<bool> pcp_server::obey(guest& who)
{
    const auto asked = who.talk.request();
    if (const auto deed = deed_of(asked); !deed.empty()) {
        log_guest(who, message_level::log,
                  {.message = fmt::format("PCP user \"{}\" asks to {}", who.talk.user(), deed)});
    }
    who.line.is_served = true;
    const auto refused = co_await carry_out(gate_, asked, who.out);
    who.line.is_served = false;
    if (refused) {
        log_guest(who, refused->is_fatal ? message_level::fatal : message_level::error,
                  {.message = refused->message, .detail = refused->detail});
        add_pcp_error(who.out, *refused);
        co_return !refused->is_fatal;
    }
    if (const auto mode = stop_wanted_by(asked)) {
        // The answer comes first: this task ends with the gate.
        const bool is_sent = co_await who.line.send(who.out);
        gate_.stop(*mode);
        co_return is_sent;
    }
    co_return true;
}

void pcp_server::log_guest(const guest& who, message_level level, runtime::log::entry what)
{
    const auto& address = who.line.address();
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
