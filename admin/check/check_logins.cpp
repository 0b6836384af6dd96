#include "admin/check/check_logins.hpp"

#include "admin/check/check_findings.hpp"
#include "config/auth/ip_address.hpp"
#include "config/text/text.hpp"
#include "core/login/user_directory.hpp"
#include "core/runtime/tls_error.hpp"
#include "ha/view/error.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string_view>

namespace pgtorii::admin::check {

namespace {

using config::diagnostic;
using config::severity;
using ha::verdict;

/// The parameters that a login comes from.
struct login_parameters {
    std::string_view user;
    std::string_view password;
    std::string_view database;
};

constexpr login_parameters role_parameters{"sr_check_user", "sr_check_password",
                                           "sr_check_database"};
constexpr login_parameters health_parameters{"health_check_user", "health_check_password",
                                             "health_check_database"};
constexpr login_parameters recovery_parameters{"recovery_user", "recovery_password",
                                               "recovery_database"};
constexpr login_parameters directory_parameters{"auth_user", "auth_password", "auth_dbname"};

login_parameters parameters_of(const configuration& of, purpose what)
{
    switch (what) {
    case purpose::role:
        return of.values.sr_check_user.empty() && !of.values.health_check_user.empty()
                   ? health_parameters
                   : role_parameters;
    case purpose::health: return health_parameters;
    case purpose::recovery: return recovery_parameters;
    case purpose::directory: return directory_parameters;
    }
    return role_parameters;
}

/// Whether pgpool.conf itself has the password.
bool is_written(const configuration& of, purpose what)
{
    switch (what) {
    case purpose::role: return !of.written.sr_check_password.empty();
    case purpose::health: return !of.written.health_check_password.empty();
    case purpose::recovery: return !of.written.recovery_password.empty();
    case purpose::directory: return !of.written.auth_password.empty();
    }
    return false;
}

/// The first address in a text of any language.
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

/// The record of pg_hba.conf that lets this login in. PostgreSQL's words name our address.
std::string hba_record(const ha::check_login& as, std::string_view words)
{
    const auto who = fmt::format("{} {}", hba_name(as.database), hba_name(as.user));
    if (words.find("[local]") != std::string_view::npos)
        return fmt::format("local {} scram-sha-256", who);
    const auto from = address_in(words);
    if (!from) return fmt::format("host {} ADDRESS-OF-PGTORII/32 scram-sha-256", who);
    return fmt::format("host {} {}/{} scram-sha-256", who, from->to_text(),
                       from->is_ipv4() ? 32 : 128);
}

bool is_hba_refusal(const ha::observation& seen)
{
    return seen.sqlstate == "28000" && seen.message.find("pg_hba.conf") != std::string::npos;
}

std::string advice_on_hba(const ha::check_login& as, const ha::observation& seen)
{
    return fmt::format("Add this line to the node's pg_hba.conf, above any line that rejects the "
                       "connection, and reload: {}",
                       hba_record(as, seen.message));
}

std::string advice_on_password(const configuration& of, const login& by)
{
    const auto names = parameters_of(of, by.what);
    if (is_written(of, by.what))
        return fmt::format("Set the correct password: {} = '...'", names.password);
    return fmt::format("Run {}, or set {} = '...'", passwd_call(of, by.as.user), names.password);
}

std::string advice_on_refusal(const configuration& of, const attempt& tried)
{
    const auto& as = tried.by.as;
    const auto& seen = tried.seen;
    const auto names = parameters_of(of, tried.by.what);
    if (seen.failure == ha::errc::password_missing || seen.sqlstate == "28P01")
        return advice_on_password(of, tried.by);
    if (seen.failure == ha::errc::authentication_unsupported) {
        return as.password.starts_with("md5")
                   ? fmt::format(
                         "An MD5 hash cannot be used for SCRAM-SHA-256 authentication. Run {}",
                         passwd_call(of, as.user))
                   : "Use the method scram-sha-256 for this user in the node's pg_hba.conf.";
    }
    if (is_hba_refusal(seen)) return advice_on_hba(as, seen);
    if (seen.sqlstate == "28000") {
        return fmt::format("Run CREATE ROLE {0} LOGIN on the primary (ALTER ROLE {0} LOGIN if the "
                           "role exists), or change {1}.",
                           sql_name(as.user), names.user);
    }
    if (seen.sqlstate == "3D000")
        return fmt::format("Set {} = 'postgres', or name another existing database.",
                           names.database);
    if (seen.sqlstate == "42501") {
        return fmt::format("Run GRANT CONNECT ON DATABASE {} TO {} on the primary.",
                           sql_name(as.database), sql_name(as.user));
    }
    if (seen.sqlstate == "53300") return "Increase max_connections on this node.";
    return "See the node's server log for details.";
}

bool is_of_tls(const error_code& failure)
{
    const auto& category = failure.category();
    return category == runtime::make_error_code(runtime::tls_errc::not_offered).category() ||
           category == runtime::make_openssl_error(0).category() ||
           category == runtime::make_certificate_error(0).category();
}

std::string advice_on_absence(const ha::observation& seen, int node)
{
    if (!seen.sqlstate.empty())
        return "The server is running, but is broken. Check its disks and its server log.";
    if (is_of_tls(seen.failure))
        return "Check backend_ssl_mode and backend_ssl_ca_cert in pgpool.conf, and ssl in the "
               "node's postgresql.conf.";
    return fmt::format("Start PostgreSQL on this node with that address in its listen_addresses, "
                       "or correct backend_hostname{0} and backend_port{0}. If it is a former "
                       "primary, run pgtorii rejoin before you start it.",
                       node);
}

diagnostic finding_of(const configuration& of, const ha::node_config& node, const attempt& tried)
{
    const auto& as = tried.by.as;
    if (tried.seen.verdict == verdict::absent) {
        return finding(severity::error, place_of(node),
                       fmt::format("could not connect to server: {}", cause_of(tried.seen)),
                       advice_on_absence(tried.seen, node.id));
    }
    return finding(severity::error, place_of(node),
                   fmt::format("{} {} could not log in to database {}: {}",
                               parameters_of(of, tried.by.what).user, config::in_quotes(as.user),
                               config::in_quotes(as.database), cause_of(tried.seen)),
                   advice_on_refusal(of, tried));
}

/// Nothing: the secret serves, or that can't be told.
std::optional<diagnostic> finding_of(const configuration& of, const ha::node_config& node,
                                     const secret_facts& secret)
{
    const auto& seen = secret.seen;
    const auto who = config::in_quotes(secret.user);
    const auto say = [&](severity level, std::string_view message, std::string_view hint) {
        return finding(level, of.passwd_file, message, hint);
    };
    const std::string prefix{secret.is_for_servers ? config::server_user_prefix : ""};
    const auto advice = fmt::format("Run {}", passwd_call(of, prefix + secret.user));
    if (secret.is_same_verifier == false) {
        return say(severity::error,
                   fmt::format("SCRAM verifier of user {} differs from the one on node {}, so the "
                               "user cannot log in",
                               who, node.id),
                   advice);
    }
    if (seen.verdict != verdict::refused || secret.kind == core::credential::kind::verifier)
        return std::nullopt;
    if (seen.failure == ha::errc::authentication_unsupported) {
        const bool is_md5 = secret.kind == core::credential::kind::md5;
        return say(
            severity::error,
            fmt::format("could not log in with the stored password of user {} on node {}: {}", who,
                        node.id,
                        is_md5 ? "an MD5 hash cannot be used for SCRAM-SHA-256 authentication"
                               : cause_of(seen)),
            is_md5 ? advice
                   : "Use the method scram-sha-256 for this user in the node's pg_hba.conf.");
    }
    if (seen.sqlstate == "28P01") {
        return say(
            severity::error,
            fmt::format("could not log in with the stored password of user {} on node {}: {}", who,
                        node.id, cause_of(seen)),
            advice);
    }
    // Databases other than the one that was tried may be open to him.
    if (is_hba_refusal(seen)) return std::nullopt;
    if (seen.sqlstate == "28000") {
        return say(
            severity::error,
            fmt::format("user {} could not log in to node {}: {}", who, node.id, cause_of(seen)),
            fmt::format(
                "Remove the user from pool_passwd, or run CREATE ROLE {} LOGIN on the primary.",
                sql_name(secret.user)));
    }
    return std::nullopt;  // He was let in, and then something else was in the way.
}

}  // namespace

std::vector<diagnostic> check_logins(const configuration& of, const cluster_facts& facts)
{
    std::vector<diagnostic> found;
    for (const auto& server : facts.servers) {
        const auto& node = of.node(server.node);
        if (server.look.seen.verdict != verdict::answered)
            found.push_back(finding_of(of, node, server.look));
        for (const auto& each : server.others) {
            if (each.seen.verdict != verdict::answered) found.push_back(finding_of(of, node, each));
        }
    }
    if (!facts.directory_refusal.empty()) {
        found.push_back(finding(
            severity::error, place_of(of.node(facts.asked_node)),
            fmt::format("auth_query failed: {}", shortened(facts.directory_refusal)),
            fmt::format(
                "Correct auth_query, or create its function in database {} and grant auth_user "
                "permission to execute it. Until then, only users in pool_passwd can log in.",
                sql_name(core::login_of_directory(of.values).database))));
    }
    return found;
}

std::vector<diagnostic> check_unknown_passwords(const configuration& of, const cluster_facts& facts,
                                                const core::login_rules& rules)
{
    const auto& values = of.values;
    const auto is_client = [&](const auto& entry) {
        return entry.first != values.sr_check_user && entry.first != values.health_check_user &&
               entry.first != values.recovery_user;
    };
    const auto tells_password = [](const config::hba_record& each) {
        using enum config::hba_method;
        return each.method == password || each.method == pam || each.method == ldap;
    };
    const bool is_told = values.enable_pool_hba
                             ? std::ranges::any_of(rules.hba.records(), tells_password)
                             : values.allow_clear_text_frontend_auth;
    if (!facts.wants_passwords || is_told || !values.auth_query.empty() ||
        !values.server_user_list.empty() || std::ranges::any_of(rules.credentials, is_client))
        return {};
    return {finding(
        severity::warning, of.file,
        fmt::format("the servers require passwords, but pgtorii has none for its clients: their "
                    "sessions will not be pooled or load-balanced{}",
                    values.ssl ? ", and SCRAM logins over TLS will fail or fall back to plain text"
                               : ""),
        fmt::format("Set auth_query, as pgtorii init does, or run this for each user: {}",
                    passwd_call(of, "NAME")))};
}

std::vector<diagnostic> check_secrets(const configuration& of, const cluster_facts& facts)
{
    std::vector<diagnostic> found;
    for (const auto& each : facts.secrets) {
        if (auto wrong = finding_of(of, of.node(facts.asked_node), each))
            found.push_back(std::move(*wrong));
    }
    if (facts.untried_secret_count > 0) {
        found.push_back(
            finding(severity::notice, of.passwd_file,
                    fmt::format("passwords of {} more users were not checked against the server",
                                facts.untried_secret_count),
                    {}));
    }
    return found;
}

}  // namespace pgtorii::admin::check
