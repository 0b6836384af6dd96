#include "admin/pcp_client/pcp_client.hpp"

#include "admin/pcp_client/pcp_client_conversation.hpp"
#include "admin/pcp_client/pcp_client_io.hpp"
#include "admin/pcp_client/pcp_client_options.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "core/command_line.hpp"

#include <fmt/format.h>

#include <ostream>
#include <sstream>

namespace pgtorii::admin::pcp_client {

namespace {

/// The empty one, which a server may refuse, if there is none.
config::secret password_for(const call& asked, const connection& server, const secret_prompt& ask,
                            std::ostream& terminal)
{
    if (!asked.always_asks) {
        auto known =
            read_password(password_file_path(), server.host, asked.port, asked.user, terminal);
        if (known) return std::move(*known);
    }
    auto typed = asked.never_asks ? std::nullopt : ask("Password: ");
    return typed ? std::move(*typed) : config::secret{};
}

void ask_server(const program& what, const call& asked, const secret_prompt& ask, std::ostream& out,
                std::ostream& terminal)
{
    const auto server = connect_to(asked.host, asked.port);
    auto* const trace = asked.is_debug ? &out : nullptr;
    conversation exchange{asked.user, password_for(asked, server, ask, terminal),
                          make_request(what, asked)};
    run_conversation(exchange, server.socket, trace);
    std::ostringstream answer;  // all of it, or nothing if a part makes no sense
    if (exchange.failure().empty()) what.print(exchange.rows(), asked, answer);
    out << answer.view();
    send_terminate(server.socket, trace);
    if (!exchange.failure().empty()) throw refused{exchange.failure()};
}

}  // namespace

int run(const program& what, std::span<const char* const> arguments, const secret_prompt& ask,
        std::ostream& out, std::ostream& terminal)
{
    try {
        const auto asked = parse_call(what, arguments);
        if (asked.wants_help) {
            terminal << help_text(what);
            return 0;
        }
        if (asked.wants_version) {
            terminal << fmt::format("{} (pgpool-II) {}\n", what.name, core::pgpool_version);
            return 0;
        }
        for (const auto& each : asked.ignored)
            terminal << fmt::format("{}: Warning: extra command-line argument \"{}\" ignored\n",
                                    what.name, each);
        ask_server(what, asked, ask, out, terminal);
        return out.flush() ? 0 : 1;
    } catch (const refused& wrong) {
        out.flush();
        terminal << wrong.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin::pcp_client
