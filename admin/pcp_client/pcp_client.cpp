#include "admin/pcp_client/pcp_client.hpp"

#include "admin/pcp_client/pcp_client_conversation.hpp"
#include "admin/pcp_client/pcp_client_io.hpp"
#include "admin/pcp_client/pcp_client_options.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "config/text/text.hpp"
#include "core/base/absent_file.hpp"
#include "core/options/command_line.hpp"

#include <fmt/format.h>

#include <ostream>
#include <sstream>
#include <unistd.h>
#include <vector>

namespace pgtorii::admin::pcp_client {

namespace {

/// Searches the pcppass file that pgtorii init writes beside pgpool.conf. That password is sent
/// only to the local host.
std::optional<config::secret> generated_password(const parsed_args& args, const connection& server,
                                                 std::ostream& terminal)
{
    const auto& host = server.host;
    const bool is_socket = host.starts_with('/');
    if (!is_socket && host != "localhost" && host != "127.0.0.1" && host != "::1")
        return std::nullopt;
    const auto environment = core::read_surroundings();
    std::vector directories{environment.current_directory, environment.configuration};
    if (is_socket) directories.insert(directories.begin(), host);
    for (const auto& each : directories) {
        const auto file = each / "pcppass";
        if (is_absent_file(each / "pgpool.conf") || ::access(file.c_str(), R_OK) != 0) continue;
        if (auto found = read_password(file, host, args.port, args.user, terminal)) return found;
    }
    return std::nullopt;
}

std::optional<config::secret> password_for(const parsed_args& args, const connection& server,
                                           const secret_prompt& prompt, std::ostream& terminal)
{
    if (!args.always_prompts) {
        auto known =
            read_password(password_file_path(), server.host, args.port, args.user, terminal);
        if (!known && !is_password_file_named()) known = generated_password(args, server, terminal);
        if (known) return known;
    }
    return args.never_prompts ? std::nullopt : prompt("Password: ");
}

/// Explains a login that failed for lack of a password. Returns an empty string if PCPPASSFILE
/// names an existing file, so that scripts get Pgpool-II's output unchanged.
std::string missing_password_text(const parsed_args& args)
{
    const auto file = password_file_path();
    if (is_password_file_named() && !is_absent_file(file)) return {};
    return fmt::format("ERROR:  authentication failed for user {}: no password supplied\n"
                       "DETAIL:  Password file \"{}\" {}.\n"
                       "HINT:  Set PCPPASSFILE, or omit -w. \"pgtorii init\" writes the password "
                       "of user \"admin\" "
                       "(-U admin) to the file pcppass beside pgpool.conf.",
                       config::in_quotes(args.user), file,
                       is_absent_file(file) ? "does not exist" : "has no usable line");
}

void run_request(const program& prog, const parsed_args& args, const secret_prompt& prompt,
                 std::ostream& out, std::ostream& terminal)
{
    const auto server = connect_to(args.host, args.port);
    auto* const trace = args.is_debug ? &out : nullptr;
    const auto password = password_for(args, server, prompt, terminal);
    const config::secret empty;  // pcp.conf may allow an empty password
    conversation exchange{args.user, password ? *password : empty, make_request(prog, args)};
    run_conversation(exchange, server.socket, trace);
    std::ostringstream answer;  // buffered, so that an invalid response prints nothing
    if (exchange.failure().empty()) prog.print(exchange.rows(), args, answer);
    out << answer.view();
    send_terminate(server.socket, trace);
    if (exchange.failure().empty()) return;
    const auto missing =
        !password && exchange.is_login_refused() ? missing_password_text(args) : "";
    throw refused{missing.empty() ? exchange.failure() : missing};
}

}  // namespace

int run(const program& prog, std::span<const char* const> arguments, const secret_prompt& prompt,
        std::ostream& out, std::ostream& terminal)
{
    try {
        const auto args = parse_args(prog, arguments);
        if (args.wants_help) {
            terminal << help_text(prog);
            return 0;
        }
        if (args.wants_version) {
            terminal << fmt::format("{} (pgpool-II) {}\n", prog.name, core::pgpool_version);
            return 0;
        }
        for (const auto& each : args.ignored)
            terminal << fmt::format("{}: Warning: extra command-line argument \"{}\" ignored\n",
                                    prog.name, each);
        run_request(prog, args, prompt, out, terminal);
        return out.flush() ? 0 : 1;
    } catch (const refused& error) {
        out.flush();
        terminal << error.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin::pcp_client
