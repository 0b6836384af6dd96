#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter authentication_rows[] = {
    row<&settings::allow_clear_text_frontend_auth>(
        "allow_clear_text_frontend_auth", "off",
        "When a user has no pool_passwd entry and pool_hba is off, asks the client for a "
        "clear-text password to use against an md5 or SCRAM backend.")
        .at_reload(),
    row<&settings::authentication_timeout>("authentication_timeout", "1min",
                                           "Time limit for client authentication; 0 disables it."),
    row<&settings::enable_pool_hba>("enable_pool_hba", "off",
                                    "Turns on client authentication rules from pool_hba.conf.")
        .at_reload(),
    row<&settings::pool_passwd>("pool_passwd", "pool_passwd",
                                "Path of the password file (relative to the directory of "
                                "pgpool.conf); an empty string disables it.")
        .password(),
    row<&settings::allowed_database_list>(
        "allowed_database_list", "",
        "Comma-separated database names, including aliases, that "
        "clients may connect to. If empty, all are allowed. A replication connection that names no "
        "database counts as replication.")
        .at_reload()
        .ours(),
    row<&settings::denied_database_list>(
        "denied_database_list", "",
        "Database names that clients may not connect to; overrides allowed_database_list.")
        .at_reload()
        .ours(),
    row<&settings::database_alias_list>(
        "database_alias_list", "",
        "Database aliases, as alias:database. * on the left matches every other name; * on the "
        "right means the requested name.")
        .pairs()
        .at_reload()
        .ours(),
    row<&settings::server_user_list>(
        "server_user_list", "",
        "User as which all clients of a database name connect to the servers, as name:user. * on "
        "the left matches every other name; * on the right means the client's own user. Its "
        "password is the pool_passwd entry server_user/USER, or else USER.")
        .pairs()
        .at_reload()
        .ours(),
    row<&settings::auth_query>(
        "auth_query", "",
        "Query that returns the name and stored password (pg_authid.rolpassword) of the user $1, "
        "for users that are not in pool_passwd. If empty, only pool_passwd is used.")
        .command()
        .at_reload()
        .ours(),
    row<&settings::auth_user>("auth_user", "",
                              "User that runs auth_query and looks up the roles named in "
                              "pool_hba.conf. If empty, the user that checks node 0 is used.")
        .at_reload()
        .ours(),
    row<&settings::auth_password>("auth_password", "",
                                  "Password of auth_user; empty means look it up in pool_passwd.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::auth_dbname>("auth_dbname", "postgres", "Database that auth_user connects to.")
        .at_reload()
        .ours(),
    row<&settings::auth_query_node>(
        "auth_query_node", "-1",
        "Node that auth_query runs on; -1 means the primary. On a standby, a new password works "
        "only after it has been replayed.")
        .range(-1, 127)
        .at_reload()
        .ours(),
    row<&settings::auth_query_exact_user>(
        "auth_query_exact_user", "off",
        "Ignores a password that auth_query returns with another name than the client has given. "
        "If off, a query that matches inexactly lets the password of one role open another.")
        .at_reload()
        .ours(),
    row<&settings::auth_cache_expire>(
        "auth_cache_expire", "1min",
        "How long a server's acceptance of a login is cached, and how long a result of auth_query "
        "is used while the primary does not answer.")
        .at_reload()
        .ours(),
    row<&settings::role_check_period>(
        "role_check_period", "1s",
        "Interval between the checks that end the sessions of locked-out users; 0 disables them. "
        "They use a connection to the primary, as auth_user.")
        .at_reload()
        .ours(),
    row<&settings::lockout_grace_period>("lockout_grace_period", "0",
                                         "How long the open transactions of a locked-out user may "
                                         "continue. Other sessions of the user end at once.")
        .range(0, 3600)
        .at_reload()
        .ours(),
    row<&settings::clear_text_requires_ssl>(
        "clear_text_requires_ssl", "off",
        "Restricts allow_clear_text_frontend_auth to clients that use TLS. The authentication of "
        "other clients is passed through.")
        .at_reload()
        .ours(),
    row<&settings::auth_delay>(
        "auth_delay", "100ms",
        "Delay before a failed password authentication is reported to the client.")
        .range(0, 60000)
        .at_reload()
        .ours(),
    row<&settings::login_count_max>(
        "login_count_max", "5000",
        "Number of logins that may wait for a response from their client. When it is exceeded, "
        "stalled logins are closed. With 0, it is about half of the client limit.")
        .range(0, 1'000'000)
        .at_reload()
        .ours(),
    row<&settings::secret_check_period>("secret_check_period", "0",
                                        "Interval at which certificates and password files are "
                                        "checked for changes; 0 reads them only at a reload.")
        .range(0, 86400)
        .at_reload()
        .ours(),
    row<&settings::secret_refresh_command>(
        "secret_refresh_command", "",
        "Command that updates certificates and password files. It runs before each reload, and "
        "before each check for changes, for up to 30 seconds, but not at startup. If it fails, a "
        "reload is rejected, and a check reads the files as they are.")
        .command()
        .at_reload()
        .ours(),
};

constexpr parameter ssl_rows[] = {
    row<&settings::ssl>("ssl", "off", "Enables TLS both toward clients and toward backends."),
    row<&settings::ssl_ca_cert>(
        "ssl_ca_cert", "", "CA certificate file used to verify backend (and client) certificates.")
        .at_reload(),
    row<&settings::ssl_ca_cert_dir>(
        "ssl_ca_cert_dir", "", "Directory of CA certificates used to verify backend certificates.")
        .at_reload(),
    row<&settings::ssl_cert>("ssl_cert", "",
                             "Server certificate file for client TLS; relative paths start at the "
                             "directory of pgpool.conf.")
        .at_reload(),
    row<&settings::ssl_ciphers>("ssl_ciphers", "HIGH:MEDIUM:+3DES:!aNULL",
                                "OpenSSL cipher list for TLS 1.2 and older.")
        .at_reload(),
    row<&settings::ssl_crl_file>("ssl_crl_file", "", "Certificate revocation list file.")
        .at_reload(),
    row<&settings::ssl_dh_params_file>(
        "ssl_dh_params_file", "",
        "File with Diffie-Hellman parameters; built-in ones are used when empty or unusable.")
        .at_reload(),
    row<&settings::ssl_ecdh_curve>("ssl_ecdh_curve", "prime256v1",
                                   "Groups for ECDH key exchange, separated by colons. prime256v1 "
                                   "also allows X25519; P-256 allows only that curve.")
        .at_reload(),
    row<&settings::ssl_key>(
        "ssl_key", "",
        "Private key file for client TLS; relative paths start at the directory of pgpool.conf.")
        .at_reload(),
    row<&settings::ssl_passphrase_command>(
        "ssl_passphrase_command", "",
        "Shell command whose first output line is the key passphrase; %p is the prompt, %% a "
        "percent sign, other escapes are kept as they are.")
        .password()
        .at_reload(),
    row<&settings::ssl_prefer_server_ciphers>(
        "ssl_prefer_server_ciphers", "off",
        "Uses the server cipher order rather than the client order in the TLS handshake.")
        .at_reload(),
    row<&settings::ssl_min_protocol_version>(
        "ssl_min_protocol_version", "TLSv1.2",
        "Minimum TLS protocol version for client and server connections.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_mode>(
        "backend_ssl_mode", "auto",
        "TLS mode of server connections. disable, prefer, require, verify-ca and verify-full work "
        "as in libpq's sslmode, except that a failed handshake never falls back to an unencrypted "
        "connection. auto means prefer if ssl is on, and disable otherwise.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_ca_cert>(
        "backend_ssl_ca_cert", "",
        "CA certificate file for verifying servers; overrides ssl_ca_cert and ssl_ca_cert_dir. The "
        "value system uses the system's trusted CAs. If a CA is set, servers are verified in every "
        "mode.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_crl_file>("backend_ssl_crl_file", "",
                                         "Certificate revocation list file for servers.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_cert>(
        "backend_ssl_cert", "",
        "Client certificate file that is presented to servers that request one.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_key>("backend_ssl_key", "", "Private key file of backend_ssl_cert.")
        .at_reload()
        .ours(),
};

constexpr section security_sections[] = {
    {"authentication", authentication_rows},
    {"ssl", ssl_rows},
};

}  // namespace

std::span<const section> security_parameters()
{
    return security_sections;
}

}  // namespace pgtorii::config
