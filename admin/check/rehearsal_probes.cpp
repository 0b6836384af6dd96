#include "admin/check/rehearsal_probes.hpp"

#include "config/text/text.hpp"
#include "ha/orders/demotion_conninfo.hpp"
#include "ha/orders/sql_action_io.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <iterator>

namespace pgtorii::admin::check {
namespace {

/// A kind of error from libpq. The texts may name {from}, {to}, {user}, {host} and {port}.
struct stream_error {
    std::string_view pattern;  ///< A pattern for the shell's `case`.
    std::string_view cause;
    std::string_view hint;  ///< Empty if the error does not imply that a failover would fail.
};

/// The errors of a test replication connection. The first match wins, which matters because libpq
/// may report two errors with sslmode=prefer.
constexpr stream_error stream_errors[] = {
    {"*'does not match host name'*",
     "the certificate of node {to} does not match host name \"{host}\"",
     "Set backend_hostname{to} to a name in that certificate, or issue one for this name."},
    {"*'no password supplied'*", "it has no password for {user} at {host}:{port}",
     "Add a line for {host}:{port} and the database replication to the password file on node "
     "{from}, which must have mode 0600."},
    {"*'password authentication failed'*", "its password for {user} at {host}:{port} is wrong",
     "Correct the password file or primary_conninfo on node {from}."},
    {"*pg_hba.conf*", "pg_hba.conf of node {to} allows no replication connection of {user} from it",
     "Add a replication line for that user and the address of node {from} to pg_hba.conf on node "
     "{to}, and reload."},
    {"*max_wal_senders*", "node {to} has no free WAL sender for the test", ""},
    {"*certificate*|*SSL*", "its TLS connection to {host}:{port} fails",
     "Check ssl and the certificate on node {to}, and sslrootcert and sslcert on node {from}, "
     "whose server log has the error."},
    {"*'translate host name'*", "it cannot resolve host name \"{host}\"",
     "Set backend_hostname{to} to a name that all servers can resolve."},
    {"*refused*|*timeout*|*'No route'*|*unreachable*", "it cannot reach {host}:{port}",
     "Check listen_addresses and the firewall of node {to}, and that backend_hostname{to} is valid "
     "on all servers."},
    {"*", "it could not open a replication connection to that node",
     "The server log of node {from} has the cause."}};

/// The replication test runs psql through COPY TO PROGRAM, which returns no output. So it reports
/// an error by exiting with this status plus the index into stream_errors.
constexpr std::size_t first_error_status = 10;

/// Returns SQL that tests the replication connection, and whose result is the test's exit status.
std::string stream_test_query(const std::string& directory, const std::string& service_file)
{
    std::string exit_script = "test $status = 2 || exit $status; case $error in";
    auto status = first_error_status;
    for (const auto& each : stream_errors)
        exit_script += fmt::format(" {}) exit {};;", each.pattern, status++);
    const auto block =
        fmt::format("DECLARE detail text := '0'; BEGIN BEGIN {};"
                    " EXCEPTION WHEN external_routine_exception THEN"
                    " GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL; END;"
                    " PERFORM set_config('pgtorii.exit_status', detail, true); END",
                    ha::replication_test_of(directory, service_file, exit_script + " esac"));
    return fmt::format("DO {}; SELECT substring(current_setting('pgtorii.exit_status'), '[0-9]+')",
                       quote_literal(block));
}

stream_test describe_error(const stream_error& error, const ha::order_target& target,
                           const std::string& conninfo)
{
    auto options = ha::read_conninfo(conninfo).value_or(ha::conninfo_options{});
    const auto user =
        options["user"].empty() ? "the default user" : "user " + config::in_quotes(options["user"]);
    const auto expand = [&](std::string_view text) {
        return fmt::format(fmt::runtime(text), fmt::arg("from", target.node.id),
                           fmt::arg("to", target.other.id), fmt::arg("user", user),
                           fmt::arg("host", target.other.hostname),
                           fmt::arg("port", target.other.port));
    };
    return {error.hint.empty() ? stream_test::outcome::untested : stream_test::outcome::failed,
            expand(error.cause), expand(error.hint)};
}

runtime::awaitable<stream_test> test_conninfo(const ha::order_target& target,
                                              const std::string& conninfo)
{
    const auto service_file = ha::service_file_of(conninfo);
    if (service_file.empty())
        co_return stream_test{
            .cause =
                "primary_conninfo names a service, or has a value that cannot be passed to psql"};
    ha::sql_action server{target, target.node};
    const auto directory =
        co_await server.ask("SELECT setting FROM pg_config WHERE name = 'BINDIR'");
    co_await server.hide_statements();
    const auto answer = co_await server.ask(stream_test_query(directory, service_file));
    if (server.has_failed()) co_return stream_test{.cause = server.result().cause};
    if (answer == "0") co_return stream_test{.what = stream_test::outcome::connected};
    const auto status = ha::number_from<std::size_t>(answer, 10).value_or(0);
    if (status < first_error_status || status >= first_error_status + std::size(stream_errors))
        co_return stream_test{.cause = "psql cannot be run on its host"};
    co_return describe_error(stream_errors[status - first_error_status], target, conninfo);
}

}  // namespace

runtime::awaitable<stream_test> test_stream(ha::order_target target, bool is_standby)
{
    std::string settings[2];  // primary_conninfo of the server and of the candidate
    for (const int i : {0, 1}) {
        ha::sql_action server{target, i == 0 ? target.node : target.other};
        const auto setting = co_await server.ask("SELECT current_setting('primary_conninfo')");
        if (server.has_failed()) co_return stream_test{.cause = server.result().cause};
        settings[i] = ha::without_seal(setting);
        if (is_standby) break;
    }
    stream_test test{.cause = "it has no primary_conninfo"};
    for (const auto& conninfo :
         ha::conninfos_for_demotion(settings[0], settings[1], target.other, {})) {
        test = co_await test_conninfo(target, conninfo);
        if (test.what != stream_test::outcome::failed) break;
    }
    co_return test;
}

}  // namespace pgtorii::admin::check
