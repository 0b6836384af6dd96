#include "admin/problems/login_problems.hpp"

#include "admin/problems/wording.hpp"
#include "config/auth/ip_address.hpp"
#include "config/text/text.hpp"
#include "core/login/user_directory.hpp"
#include "core/runtime/tls/tls_error.hpp"
#include "ha/client/password_source_io.hpp"
#include "ha/view/error.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::problems {

namespace {

constexpr const char* password_command_advice =
    "Run server_password_command as pgtorii's user, with PGTORII_SERVER_USER, PGTORII_SERVER_HOST "
    "and PGTORII_SERVER_PORT set, and check its output";

/// The parameters that a login comes from.
struct login_parameters {
    std::string_view user;
    std::string_view password;
    std::string_view database;
};

constexpr login_parameters sr_check_parameters{"sr_check_user", "sr_check_password",
                                               "sr_check_database"};
constexpr login_parameters health_parameters{"health_check_user", "health_check_password",
                                             "health_check_database"};
constexpr login_parameters recovery_parameters{"recovery_user", "recovery_password",
                                               "recovery_database"};
constexpr login_parameters auth_query_parameters{"auth_user", "auth_password", "auth_dbname"};

login_parameters parameters_of(const configuration& conf, purpose what)
{
    switch (what) {
    case purpose::role:
        return conf.values.sr_check_user.empty() && !conf.values.health_check_user.empty()
                   ? health_parameters
                   : sr_check_parameters;
    case purpose::health: return health_parameters;
    case purpose::recovery: return recovery_parameters;
    case purpose::directory: return auth_query_parameters;
    }
    return sr_check_parameters;
}

/// Whether pgpool.conf itself, rather than pool_passwd, has the password of this login.
bool has_password_in_conf(const configuration& conf, purpose what)
{
    switch (what) {
    case purpose::role: return !conf.written.sr_check_password.empty();
    case purpose::health: return !conf.written.health_check_password.empty();
    case purpose::recovery: return !conf.written.recovery_password.empty();
    case purpose::directory: return !conf.written.auth_password.empty();
    }
    return false;
}

/// Returns the first IP address in a server message, which may be in any language.
std::optional<config::ip_address> address_in(std::string_view text)
{
    constexpr std::string_view digits = "0123456789abcdefABCDEF.:";
    while (true) {
        const auto begin = text.find_first_of(digits);
        if (begin == std::string_view::npos) return std::nullopt;
        text.remove_prefix(begin);
        const auto word = text.substr(0, text.find_first_not_of(digits));
        if (const auto found = config::ip_address::parse(word)) return found;
        text.remove_prefix(word.size());
    }
}

std::string hba_name(std::string_view name)
{
    const bool is_plain = std::ranges::all_of(name, [](char each) {
        return (each >= 'a' && each <= 'z') || (each >= '0' && each <= '9') || each == '_';
    });
    return is_plain ? std::string{name} : sql_name(name);
}

/// Returns a pg_hba.conf record that accepts this login. pgtorii's address is taken from the
/// server's error message.
std::string hba_record(const ha::check_login& as, std::string_view server_message)
{
    const auto database_and_user = fmt::format("{} {}", hba_name(as.database), hba_name(as.user));
    if (server_message.contains("[local]"))
        return fmt::format("local {} scram-sha-256", database_and_user);
    const auto from = address_in(server_message);
    if (!from) return fmt::format("host {} ADDRESS-OF-PGTORII/32 scram-sha-256", database_and_user);
    return fmt::format("host {} {}/{} scram-sha-256", database_and_user, from->to_text(),
                       from->is_ipv4() ? 32 : 128);
}

std::string advice_on_hba(const ha::check_login& as, const ha::login_rejection& rejection)
{
    return fmt::format("Add this line to the node's pg_hba.conf, above any line that rejects the "
                       "connection, and reload: {}",
                       hba_record(as, rejection.message));
}

std::string advice_on_password(const configuration& conf, const login& by)
{
    if (ha::has_password_command(conf.values, by.as.user)) return password_command_advice;
    const auto names = parameters_of(conf, by.what);
    if (has_password_in_conf(conf, by.what))
        return fmt::format("Set the correct password: {} = '...'", names.password);
    return fmt::format("Run {}, or set {} = '...'", passwd_command(conf, by.as.user),
                       names.password);
}

std::string advice_on_refusal(const configuration& conf, const login& by,
                              const ha::login_rejection& rejection)
{
    const auto& as = by.as;
    const auto names = parameters_of(conf, by.what);
    switch (runtime::verdict_of(rejection.failure).who) {
    case runtime::tls_blame::certificate:
        return "Renew the server's certificate, or correct backend_ssl_ca_cert, and reload.";
    case runtime::tls_blame::refused:
        return "Renew backend_ssl_cert, or correct the server's ssl_ca_file, and reload.";
    case runtime::tls_blame::nobody: break;
    }
    if (rejection.failure == ha::errc::password_missing) return advice_on_password(conf, by);
    if (rejection.failure == ha::errc::password_command_failed)
        return advice_on_password(conf, by) + '.';
    if (rejection.failure == ha::errc::password_needs_tls)
        return "Set backend_ssl_mode to verify-full.";
    // The server reports an expired password as a wrong one.
    if (rejection.sqlstate == "28P01")
        return advice_on_password(conf, by) + ". Also check the role's VALID UNTIL.";
    if (rejection.failure == ha::errc::authentication_unsupported) {
        return as.password.starts_with("md5")
                   ? fmt::format(
                         "An MD5 hash cannot be used for SCRAM-SHA-256 authentication. Run {}",
                         passwd_command(conf, as.user))
                   : "Use the method scram-sha-256 for this user in the node's pg_hba.conf.";
    }
    if (is_hba_refusal(rejection)) return advice_on_hba(as, rejection);
    // PAM, which verifies the tokens of Amazon RDS, reports a wrong one as 28000.
    if (rejection.sqlstate == "28000" && ha::has_password_command(conf.values, as.user))
        return advice_on_password(conf, by) + ". Also check that the role has LOGIN.";
    if (rejection.sqlstate == "28000") {
        return fmt::format("Run CREATE ROLE {0} LOGIN on the primary (ALTER ROLE {0} LOGIN if the "
                           "role exists), or change {1}.",
                           sql_name(as.user), names.user);
    }
    if (rejection.sqlstate == "3D000")
        return fmt::format("Set {} = 'postgres', or name another existing database.",
                           names.database);
    if (rejection.sqlstate == "42501") {
        return fmt::format("Run GRANT CONNECT ON DATABASE {} TO {} on the primary.",
                           sql_name(as.database), sql_name(as.user));
    }
    if (rejection.sqlstate == "53300") return "Increase max_connections on this node.";
    return "See the node's server log for details.";
}

std::string_view code_of(purpose what)
{
    switch (what) {
    case purpose::role: return "sr_check_login_failed";
    case purpose::health: return "health_check_login_failed";
    case purpose::recovery: return "recovery_login_failed";
    case purpose::directory: break;
    }
    return "auth_user_login_failed";
}

/// Whether auth_query names an object that is missing or not permitted, or has a syntax error.
bool fails_for_every_user(const lookup_test& test)
{
    return test.query_sqlstate.starts_with("42") || test.query_sqlstate == "3F000";
}

bool has_stored_clients(const config::settings& values, const core::login_rules& rules)
{
    return std::ranges::any_of(rules.credentials, [&](const auto& entry) {
        const auto& user = entry.first;
        return user != values.sr_check_user && user != values.health_check_user &&
               user != values.recovery_user && user != values.auth_user;
    });
}

std::string advice_on_lookup(const configuration& conf, std::string_view error)
{
    // A permission error names the catalog in every message language.
    if (error.contains(" pg_authid") || error.contains(" pg_shadow"))
        return "auth_query needs a SECURITY DEFINER function that a superuser owns. Without a "
               "superuser, as on Amazon RDS, "
               "Cloud SQL and Azure, remove auth_query, set ssl = on and enable_pool_hba = on, and "
               "let the servers verify "
               "the passwords with this line in pool_hba.conf: hostssl all all all password";
    return fmt::format(
        "Correct auth_query, or create its function in database {} and grant auth_user "
        "permission to execute it. Until then, only users in pool_passwd can log in.",
        sql_name(core::login_of_directory(conf.values).database));
}

}  // namespace

bool is_hba_refusal(const ha::login_rejection& rejection)
{
    return rejection.sqlstate == "28000" && rejection.message.contains("pg_hba.conf");
}

problem rejected_login(const configuration& conf, int node, const login& by,
                       const ha::login_rejection& rejection)
{
    // Without auth_user, users are looked up with the login of the replication check.
    auto source = by;
    if (by.what == purpose::directory && conf.values.auth_user.empty()) source.what = purpose::role;
    return {.code = code_of(by.what),
            .level = severity::error,
            .node = node,
            .message = fmt::format(
                "{} {} could not log in to database {}", parameters_of(conf, source.what).user,
                config::in_quotes(by.as.user), config::in_quotes(by.as.database)),
            .detail = rejection.message.empty() ? rejection.failure.message()
                                                : shortened(rejection.message),
            .hint = advice_on_refusal(conf, source, rejection)};
}

problem password_command_problem(const ha::password_fault& fault)
{
    const auto& [user, host, port] = fault.key;
    const auto subject = fmt::format("user {} at {}:{}", config::in_quotes(user), host, port);
    problem found{.code = "server_password_rejected",
                  .level = fault.has_usable_password ? severity::warning : severity::error,
                  .subject = subject,
                  .message = "could not log in as " + subject,
                  .detail = "The server rejects the password from server_password_command.",
                  .hint = std::string{password_command_advice} + '.'};
    if (fault.failure.empty()) return found;
    found.code = "server_password_command_failed";
    found.message = "server_password_command failed for " + subject;
    found.detail = fault.failure;
    found.grace = std::chrono::seconds{1};
    return found;
}

problem failed_auth_query(const configuration& conf, int node, const std::string& error)
{
    return {.code = "auth_query_failed",
            .level = severity::error,
            .node = node,
            .message = "auth_query failed",
            .detail = shortened(error),
            .hint = advice_on_lookup(conf, error)};
}

std::optional<problem> find_lookup_problem(const configuration& conf, const lookup_test& test)
{
    if (test.rejection)
        return rejected_login(conf, test.node,
                              {purpose::directory, core::login_of_directory(conf.values)},
                              *test.rejection);
    // Ignore SQLSTATE class P0: a PL/pgSQL function may raise an error on purpose for the name that
    // the test looks up.
    if (test.query_sqlstate.empty() || test.query_sqlstate.starts_with("P0")) return std::nullopt;
    return failed_auth_query(conf, test.node, test.query_error);
}

std::optional<problem> find_hba_rejecting_all(const config::settings& values,
                                              const core::login_rules& rules)
{
    const auto rejects = [](const auto& each) { return each.method == config::hba_method::reject; };
    if (!values.enable_pool_hba || !std::ranges::all_of(rules.hba.records(), rejects))
        return std::nullopt;
    return problem{.code = "all_clients_rejected",
                   .level = severity::error,
                   .message = "no client can log in",
                   .detail = "pool_hba.conf has no record with another method than reject.",
                   .hint = "Restore the file or add a record, and run pgtorii reload."};
}

bool blocks_logins(const lookup_test& test, const config::settings& values,
                   const core::login_rules& rules, bool has_lookup_connection)
{
    if (test.is_rejected_by_all)
        return !has_lookup_connection && (rules.names_roles || !has_stored_clients(values, rules));
    const auto needs_secret = [](const config::hba_record& each) {
        using enum config::hba_method;
        return each.method == md5 || each.method == scram_sha_256 || each.method == reject;
    };
    return fails_for_every_user(test) && !has_stored_clients(values, rules) &&
           values.enable_pool_hba && std::ranges::all_of(rules.hba.records(), needs_secret);
}

}  // namespace pgtorii::admin::problems
