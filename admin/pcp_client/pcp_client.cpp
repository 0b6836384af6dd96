#include "admin/pcp_client/pcp_client.hpp"

#include "admin/pcp_client/pcp_client_conversation.hpp"
#include "admin/pcp_client/pcp_client_io.hpp"
#include "admin/pcp_client/pcp_client_options.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "config/text/text.hpp"
#include "core/base/absent_file.hpp"
#include "core/command_line.hpp"

#include <fmt/format.h>

#include <ostream>
#include <sstream>
#include <unistd.h>
#include <vector>

namespace pgtorii::admin::pcp_client {

namespace {

/// Searches the pcppass file that pgtorii init writes beside pgpool.conf. That password is sent
/// only to the local host.
std::optional<config::secret> generated_password(const call& asked, const connection& server,
                                                 std::ostream& terminal)
{
    const auto& host = server.host;
    const bool is_socket = host.starts_with('/');
    if (!is_socket && host != "localhost" && host != "127.0.0.1" && host != "::1")
        return std::nullopt;
    const auto around = core::read_surroundings();
    std::vector directories{around.current_directory, around.configuration};
    if (is_socket) directories.insert(directories.begin(), host);
    for (const auto& each : directories) {
        const auto file = each / "pcppass";
        if (is_absent_file(each / "pgpool.conf") || ::access(file.c_str(), R_OK) != 0) continue;
        if (auto found = read_password(file, host, asked.port, asked.user, terminal)) return found;
    }
    return std::nullopt;
}

std::optional<config::secret> password_for(const call& asked, const connection& server,
                                           const secret_prompt& ask, std::ostream& terminal)
{
    if (!asked.always_asks) {
        auto known =
            read_password(password_file_path(), server.host, asked.port, asked.user, terminal);
        if (!known && !is_password_file_named())
            known = generated_password(asked, server, terminal);
        if (known) return known;
    }
    return asked.never_asks ? std::nullopt : ask("Password: ");
}

/// Scripts that bring their own password file get Pgpool-II's output unchanged.
std::string missing_password_text(const call& asked)
{
    const auto file = password_file_path();
    if (is_password_file_named() && !is_absent_file(file)) return {};
    return fmt::format("ERROR:  authentication failed for user {}: no password supplied\n"
                       "DETAIL:  Password file \"{}\" {}.\n"
                       "HINT:  Set PCPPASSFILE, or omit -w. \"pgtorii init\" writes the password "
                       "of user \"admin\" "
                       "(-U admin) to the file pcppass beside pgpool.conf.",
                       config::in_quotes(asked.user), file,
                       is_absent_file(file) ? "does not exist" : "has no usable line");
}

void ask_server(const program& prog, const call& asked, const secret_prompt& ask, std::ostream& out,
                std::ostream& terminal)
{
    const auto server = connect_to(asked.host, asked.port);
    auto* const trace = asked.is_debug ? &out : nullptr;
    const auto password = password_for(asked, server, ask, terminal);
    const config::secret empty;  // pcp.conf may allow an empty password
    conversation exchange{asked.user, password ? *password : empty, make_request(prog, asked)};
    run_conversation(exchange, server.socket, trace);
    std::ostringstream answer;  // buffered, so that an invalid response prints nothing
    if (exchange.failure().empty()) prog.print(exchange.rows(), asked, answer);
    out << answer.view();
    send_terminate(server.socket, trace);
    if (exchange.failure().empty()) return;
    const auto missing =
        !password && exchange.is_login_refused() ? missing_password_text(asked) : "";
    throw refused{missing.empty() ? exchange.failure() : missing};
}

}  // namespace

int run(const program& prog, std::span<const char* const> arguments, const secret_prompt& ask,
        std::ostream& out, std::ostream& terminal)
{
    try {
        const auto asked = parse_call(prog, arguments);
        if (asked.wants_help) {
            terminal << help_text(prog);
            return 0;
        }
        if (asked.wants_version) {
            terminal << fmt::format("{} (pgpool-II) {}\n", prog.name, core::pgpool_version);
            return 0;
        }
        for (const auto& each : asked.ignored)
            terminal << fmt::format("{}: Warning: extra command-line argument \"{}\" ignored\n",
                                    prog.name, each);
        ask_server(prog, asked, ask, out, terminal);
        return out.flush() ? 0 : 1;
    } catch (const refused& wrong) {
        out.flush();
        terminal << wrong.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin::pcp_client
