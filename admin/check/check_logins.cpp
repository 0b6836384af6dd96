#include "admin/check/check_logins.hpp"

#include "admin/check/check_findings.hpp"
#include "config/text/text.hpp"
#include "core/login/user_directory.hpp"
#include "core/runtime/tls/tls_error.hpp"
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

ha::login_rejection rejection_of(const ha::observation& observed)
{
    return {observed.failure, observed.sqlstate, observed.message};
}

bool is_tls_error(const error_code& failure)
{
    const auto& category = failure.category();
    return category == runtime::make_error_code(runtime::tls_errc::not_offered).category() ||
           category == runtime::make_openssl_error(0).category() ||
           category == runtime::make_certificate_error(0).category();
}

std::string connect_failure_hint(const ha::observation& observed, const ha::node_config& node)
{
    if (!observed.sqlstate.empty())
        return "The server is running, but is broken. Check its disks and its server log.";
    if (node.is_discovered &&
        observed.failure.category() == runtime::make_certificate_error(0).category())
        return fmt::format("Check backend_discovery_ssl_name and backend_ssl_ca_cert. With "
                           "verify-full, the node's certificate must be valid for {}.",
                           config::in_quotes(node.certificate_name()));
    if (is_tls_error(observed.failure))
        return "Check backend_ssl_mode and backend_ssl_ca_cert in pgpool.conf, and ssl in the "
               "node's postgresql.conf.";
    if (node.is_discovered)
        return "Start PostgreSQL on this node with that address in its listen_addresses, or "
               "correct the host and port that backend_discovery finds.";
    return fmt::format("Start PostgreSQL on this node with that address in its listen_addresses, "
                       "or correct backend_hostname{0} and backend_port{0}. If it is a former "
                       "primary, run pgtorii rejoin before you start it.",
                       node.id);
}

diagnostic finding_of(const configuration& conf, const ha::node_config& node, const attempt& tried)
{
    if (tried.observed.verdict == verdict::absent) {
        return finding(
            severity::error, place_of(node),
            fmt::format("could not connect to server: {}", cause_of(tried.observed)),
            problems::hint_for_manager(conf, connect_failure_hint(tried.observed, node)));
    }
    return as_finding(
        conf, problems::rejected_login(conf, node.id, tried.by, rejection_of(tried.observed)),
        conf.file);
}

/// Returns the error to report for a pool_passwd entry that failed its test on `node`. Returns
/// nullopt if the password works, or if the test was inconclusive.
std::optional<diagnostic> finding_of(const configuration& conf, const ha::node_config& node,
                                     const password_test& secret)
{
    const auto& observed = secret.observed;
    const auto quoted_user = config::in_quotes(secret.user);
    const auto report = [&](severity level, std::string_view message, std::string_view hint) {
        return finding(level, conf.passwd_file, message, hint);
    };
    const std::string prefix{secret.is_server_credential ? config::server_user_prefix : ""};
    const auto advice = fmt::format("Run {}", passwd_command(conf, prefix + secret.user));
    if (secret.is_same_verifier == false) {
        return report(
            severity::error,
            fmt::format("SCRAM verifier of user {} differs from the one on node {}, so the "
                        "user cannot log in",
                        quoted_user, node.id),
            advice);
    }
    if (observed.verdict != verdict::refused || secret.kind == core::credential::kind::verifier)
        return std::nullopt;
    if (observed.failure == ha::errc::authentication_unsupported) {
        const bool is_md5 = secret.kind == core::credential::kind::md5;
        return report(
            severity::error,
            fmt::format("could not log in with the stored password of user {} on node {}: {}",
                        quoted_user, node.id,
                        is_md5 ? "an MD5 hash cannot be used for SCRAM-SHA-256 authentication"
                               : cause_of(observed)),
            is_md5 ? advice
                   : "Use the method scram-sha-256 for this user in the node's pg_hba.conf.");
    }
    if (observed.sqlstate == "28P01") {
        return report(
            severity::error,
            fmt::format("could not log in with the stored password of user {} on node {}: {}",
                        quoted_user, node.id, cause_of(observed)),
            advice);
    }
    // Not an error: pg_hba.conf may admit the user to other databases than the one that was tried.
    if (problems::is_hba_refusal(rejection_of(observed))) return std::nullopt;
    if (observed.sqlstate == "28000") {
        return report(
            severity::error,
            fmt::format("user {} could not log in to node {}: {}", quoted_user, node.id,
                        cause_of(observed)),
            fmt::format(
                "Remove the user from pool_passwd, or run CREATE ROLE {} LOGIN on the primary.",
                sql_name(secret.user)));
    }
    return std::nullopt;  // The password was accepted; the login failed for another reason.
}

/// Returns true if sr_check_user looks like a dedicated monitoring role: it has pg_monitor and is
/// not a superuser.
bool has_monitoring_role(const cluster_facts& facts)
{
    return std::ranges::any_of(facts.servers, [](const server_facts& each) {
        return each.rights && each.rights->sees_statistics && !each.rights->is_superuser;
    });
}

}  // namespace

std::vector<diagnostic> check_logins(const configuration& conf, const cluster_facts& facts)
{
    std::vector<diagnostic> found;
    for (const auto& server : facts.servers) {
        const auto& node = conf.node(server.node);
        if (server.role_check.observed.verdict != verdict::answered)
            found.push_back(finding_of(conf, node, server.role_check));
        for (const auto& each : server.other_logins) {
            if (each.observed.verdict != verdict::answered)
                found.push_back(finding_of(conf, node, each));
        }
    }
    if (!facts.auth_query_error.empty())
        found.push_back(as_finding(
            conf, problems::failed_auth_query(conf, facts.queried_node, facts.auth_query_error),
            conf.file));
    return found;
}

std::vector<diagnostic> check_unknown_passwords(const configuration& conf,
                                                const cluster_facts& facts,
                                                const core::login_rules& rules)
{
    const auto& values = conf.values;
    const auto is_client = [&](const auto& entry) {
        return entry.first != values.sr_check_user && entry.first != values.health_check_user &&
               entry.first != values.recovery_user;
    };
    const auto sends_clear_password = [](const config::hba_record& each) {
        using enum config::hba_method;
        return each.method == password || each.method == pam || each.method == ldap;
    };
    const bool gets_clear_passwords =
        values.enable_pool_hba ? std::ranges::any_of(rules.hba.records(), sends_clear_password)
                               : values.allow_clear_text_frontend_auth;
    if (!facts.requires_passwords || gets_clear_passwords || !values.auth_query.empty() ||
        !values.server_user_list.empty() || std::ranges::any_of(rules.credentials, is_client))
        return {};
    if (rules.credentials.contains(values.sr_check_user) && !has_monitoring_role(facts))
        return {finding(
            severity::notice, conf.passwd_file,
            fmt::format("pgtorii has passwords only for users that it also uses itself, such as {}",
                        config::in_quotes(values.sr_check_user)),
            fmt::format(
                "If clients connect as other users, set auth_query, or run this for each user: {}",
                passwd_command(conf, "NAME")))};
    return {finding(
        severity::warning, conf.file,
        fmt::format("the servers require passwords, but pgtorii has none for its clients: their "
                    "sessions will not be pooled or load-balanced{}",
                    values.ssl ? ", and SCRAM logins over TLS will fail or fall back to plain text"
                               : ""),
        fmt::format("Set auth_query, as pgtorii init does, or run this for each user: {}",
                    passwd_command(conf, "NAME")))};
}

std::vector<diagnostic> check_lookup_rules(const configuration& conf,
                                           const core::login_rules& rules)
{
    const auto needs_lookup = [&](const config::auth_name& user) {
        return user.what != config::auth_name::kind::exact ||
               !rules.credentials.contains(user.text);
    };
    const auto accepts_others = [&](const config::hba_record& each) {
        return each.method != config::hba_method::reject &&
               std::ranges::any_of(each.users, needs_lookup);
    };
    if (conf.values.auth_query.empty() || !conf.values.enable_pool_hba ||
        std::ranges::any_of(rules.hba.records(), accepts_others))
        return {};
    return {
        finding(severity::warning, conf.file,
                "no user of auth_query can log in: pool_hba.conf accepts only users in pool_passwd",
                "Add a record for the other users to pool_hba.conf, above any that rejects them, "
                "or remove auth_query.")};
}

std::vector<diagnostic> check_secrets(const configuration& conf, const cluster_facts& facts)
{
    std::vector<diagnostic> found;
    for (const auto& each : facts.secrets) {
        if (auto issue = finding_of(conf, conf.node(facts.queried_node), each))
            found.push_back(std::move(*issue));
    }
    for (const auto& [user, observed] : facts.password_command_logins) {
        const bool needs_tls = observed.failure == ha::errc::password_needs_tls;
        // Report only failed authentication (class 28) or missing TLS. Skip a rejection by
        // pg_hba.conf, which may permit other databases than the one that was tried.
        if (!needs_tls && (!observed.sqlstate.starts_with("28") ||
                           problems::is_hba_refusal(rejection_of(observed))))
            continue;
        found.push_back(finding(
            severity::error, place_of(conf.node(facts.queried_node)),
            fmt::format("user {} could not log in: {}", config::in_quotes(user),
                        cause_of(observed)),
            needs_tls ? "Set backend_ssl_mode to verify-full."
                      : "Check the role, and the output of server_password_command for it."));
    }
    if (facts.untested_password_count > 0) {
        found.push_back(
            finding(severity::notice, conf.passwd_file,
                    fmt::format("passwords of {} more users were not checked against the server",
                                facts.untested_password_count),
                    {}));
    }
    return found;
}

}  // namespace pgtorii::admin::check
