#include "core/runtime/tls/tls_context.hpp"

#include "core/runtime/log/log.hpp"
#include "core/runtime/tls/tls_error.hpp"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

namespace pgtorii::runtime {

namespace {

using config::server_tls;
using context_ptr = std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)>;

/// PostgreSQL's name among the protocols of ALPN, with its length before it.
constexpr std::array<unsigned char, 11> protocol_names{10,  'p', 'o', 's', 't', 'g',
                                                       'r', 'e', 's', 'q', 'l'};

constexpr std::array<unsigned char, 9> http_names{8, 'h', 't', 't', 'p', '/', '1', '.', '1'};

/// A server connection brings results in long runs: fewer and longer reads.
constexpr std::size_t server_read_bytes = 64 * 1024;

/// What OpenSSL says is wrong, and nothing of it left for later.
std::string take_reason()
{
    const auto code = ERR_peek_error();
    ERR_clear_error();
    if (code == 0) return "unknown reason";
    if (ERR_SYSTEM_ERROR(code)) return std::strerror(ERR_GET_REASON(code));
    const char* const text = ERR_reason_error_string(code);
    return text ? text : fmt::format("OpenSSL error {:#x}", code);
}

void must(bool is_fine, std::string_view what, std::string advice = {})
{
    if (!is_fine) throw tls_failure{fmt::format("{}: {}", what, take_reason()), std::move(advice)};
}

std::string path_of(const config::settings& values, const std::string& name)
{
    return name.empty() ? name : (std::filesystem::path{values.config_directory} / name).string();
}

int give_passphrase(char* into, int size, int, void* passphrase)
{
    const auto& text = *static_cast<const std::string*>(passphrase);
    return static_cast<int>(text.copy(into, static_cast<std::size_t>(size)));
}

int version_of(config::tls_version version)
{
    switch (version) {
    case config::tls_version::tls_1_0: return TLS1_VERSION;
    case config::tls_version::tls_1_1: return TLS1_1_VERSION;
    case config::tls_version::tls_1_2: return TLS1_2_VERSION;
    case config::tls_version::tls_1_3: return TLS1_3_VERSION;
    }
    return TLS1_2_VERSION;
}

context_ptr make_context(const SSL_METHOD* method, const config::settings& values)
{
    ERR_clear_error();
    context_ptr made{SSL_CTX_new(method), &SSL_CTX_free};
    must(made != nullptr, "could not create SSL context");
    auto* const context = made.get();
    must(SSL_CTX_set_min_proto_version(context, version_of(values.ssl_min_protocol_version)) == 1,
         "could not set ssl_min_protocol_version");
    // An idle connection holds no buffer; what a full socket has not taken is offered again from
    // wherever the caller keeps it.
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                  SSL_MODE_RELEASE_BUFFERS);
    // A read never has to write, and no peer makes us work for a handshake twice.
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    // A record's head and body come in one call.
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    return made;
}

void warn_of_open_key(const std::string& path)
{
    struct stat about{};
    if (::stat(path.c_str(), &about) != 0) return;
    // PostgreSQL's rule: ours alone, or root's and readable by a group of ours.
    const auto forbidden = about.st_uid == 0 ? S_IWGRP | S_IXGRP | S_IRWXO : S_IRWXG | S_IRWXO;
    if ((about.st_mode & forbidden) == 0) return;
    log::write(config::message_level::warning, {},
               {.message = fmt::format("private key file \"{}\" has group or world access", path),
                .hint = "Permissions should be u=rw (0600) or less."});
}

void load_certificate(SSL_CTX* context, const std::string& certificate, const std::string& key,
                      std::string passphrase)
{
    must(SSL_CTX_use_certificate_chain_file(context, certificate.c_str()) == 1,
         fmt::format("could not load certificate file \"{}\"", certificate));
    warn_of_open_key(key);
    SSL_CTX_set_default_passwd_cb(context, give_passphrase);
    SSL_CTX_set_default_passwd_cb_userdata(context, &passphrase);
    const bool is_loaded = SSL_CTX_use_PrivateKey_file(context, key.c_str(), SSL_FILETYPE_PEM) == 1;
    SSL_CTX_set_default_passwd_cb_userdata(context, nullptr);
    SSL_CTX_set_default_passwd_cb(context, nullptr);
    OPENSSL_cleanse(passphrase.data(), passphrase.size());
    must(is_loaded, fmt::format("could not load private key file \"{}\"", key),
         "The passphrase of an encrypted key comes from ssl_passphrase_command.");
    must(SSL_CTX_check_private_key(context) == 1,
         fmt::format("private key file \"{}\" does not belong to the certificate", key));
}

/// Revoked certificates are refused, and each authority in a chain must have its list in the file.
void load_revocations(SSL_CTX* context, const std::string& path)
{
    if (path.empty()) return;
    auto* const store = SSL_CTX_get_cert_store(context);
    must(X509_STORE_load_file(store, path.c_str()) == 1,
         fmt::format("could not load certificate revocation list file \"{}\"", path));
    X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
}

void load_authorities(SSL_CTX* context, const std::string& file, const std::string& directory)
{
    if (!file.empty()) {
        must(SSL_CTX_load_verify_file(context, file.c_str()) == 1,
             fmt::format("could not load root certificate file \"{}\"", file));
    }
    if (!directory.empty()) {
        must(SSL_CTX_load_verify_dir(context, directory.c_str()) == 1,
             fmt::format("could not use root certificate directory \"{}\"", directory));
    }
}

/// PostgreSQL takes no client that offers protocols and not this one: it may have been lured here
/// by somebody who wants to mix protocols (ALPACA). So it is with the other way round.
int choose_protocol(SSL* connection, const unsigned char** chosen, unsigned char* chosen_length,
                    const unsigned char* offered, unsigned int offered_length, void*)
{
    const bool is_http = SSL_get_app_data(connection) != nullptr;
    const std::span<const unsigned char> ours =
        is_http ? std::span<const unsigned char>{http_names} : protocol_names;
    unsigned char* found = nullptr;
    const int outcome =
        SSL_select_next_proto(&found, chosen_length, ours.data(),
                              static_cast<unsigned int>(ours.size()), offered, offered_length);
    *chosen = found;
    return outcome == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

void set_key_exchange(SSL_CTX* context, const config::settings& values)
{
    const auto is_taken = [context](const std::string& groups) {
        return SSL_CTX_set1_groups_list(context, groups.c_str()) == 1;
    };
    must(take_groups(values.ssl_ecdh_curve, is_taken),
         fmt::format("unrecognized ssl_ecdh_curve \"{}\"", values.ssl_ecdh_curve));
    SSL_CTX_set_dh_auto(context, 1);
    if (values.ssl_dh_params_file.empty()) return;
    const auto path = path_of(values, values.ssl_dh_params_file);
    const std::unique_ptr<BIO, decltype(&BIO_free)> file{BIO_new_file(path.c_str(), "r"),
                                                         &BIO_free};
    EVP_PKEY* const read = file ? PEM_read_bio_Parameters(file.get(), nullptr) : nullptr;
    if (read && SSL_CTX_set0_tmp_dh_pkey(context, read) == 1) return;
    EVP_PKEY_free(read);
    log::write(config::message_level::warning, {},
               {.message = fmt::format("could not load DH parameters file \"{}\": {}", path,
                                       take_reason()),
                .detail = "The built-in parameters are used instead."});
}

tls_context_ptr make_for_clients(const config::settings& values, const std::string& passphrase)
{
    if (!values.ssl) return nullptr;
    if (values.ssl_cert.empty() || values.ssl_key.empty()) {
        throw tls_failure{
            "ssl is on, but ssl_cert and ssl_key are not both set",
            "Add ssl_cert = 'server.crt' and ssl_key = 'server.key', with the names of "
            "your files. For TLS to the servers alone, write ssl = off and "
            "backend_ssl_mode = prefer."};
    }
    const auto made = make_context(TLS_server_method(), values);
    auto* const context = made.get();
    load_certificate(context, path_of(values, values.ssl_cert), path_of(values, values.ssl_key),
                     passphrase);
    must(SSL_CTX_set_cipher_list(context, values.ssl_ciphers.c_str()) == 1,
         "could not set the cipher list (no valid ciphers available)");
    if (values.ssl_prefer_server_ciphers) {
        SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE);
    }
    set_key_exchange(context, values);
    SSL_CTX_set_alpn_select_cb(context, choose_protocol, nullptr);
    if (values.ssl_ca_cert.empty()) {
        SSL_CTX_set_num_tickets(context, 1);
    } else {
        const auto path = path_of(values, values.ssl_ca_cert);
        load_authorities(context, path, path_of(values, values.ssl_ca_cert_dir));
        auto* const names = SSL_load_client_CA_file(path.c_str());
        must(names != nullptr, fmt::format("could not load root certificate file \"{}\"", path));
        SSL_CTX_set_client_CA_list(context, names);
        load_revocations(context, path_of(values, values.ssl_crl_file));
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_CLIENT_ONCE, nullptr);
        // A resumed session would not ask for the certificate again, which may be revoked by now.
        SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
        SSL_CTX_set_num_tickets(context, 0);
    }
    return std::make_shared<const tls_context>(context);
}

server_tls mode_towards_servers(const config::settings& values)
{
    if (values.backend_ssl_mode != server_tls::automatic) return values.backend_ssl_mode;
    return values.ssl ? server_tls::prefer : server_tls::disable;
}

/// Servers are verified wherever there is something to verify them by, as Pgpool-II and libpq do.
void set_server_verification(SSL_CTX* context, const config::settings& values, server_tls mode)
{
    if (values.backend_ssl_ca_cert == "system") {
        must(SSL_CTX_set_default_verify_paths(context) == 1,
             "could not load the system's root certificates");
    } else if (!values.backend_ssl_ca_cert.empty()) {
        load_authorities(context, path_of(values, values.backend_ssl_ca_cert), {});
    } else if (!values.is_from_pgbouncer_ini &&  // there, these are for clients only
               (!values.ssl_ca_cert.empty() || !values.ssl_ca_cert_dir.empty())) {
        load_authorities(context, path_of(values, values.ssl_ca_cert),
                         path_of(values, values.ssl_ca_cert_dir));
    } else if (mode >= server_tls::verify_ca) {
        throw tls_failure{
            "backend_ssl_mode requires server verification, but no root certificate is configured",
            "Set backend_ssl_ca_cert."};
    } else {
        return;
    }
    load_revocations(context, path_of(values, values.backend_ssl_crl_file));
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
}

tls_context_ptr make_for_servers(const config::settings& values, const std::string& passphrase)
{
    const auto mode = mode_towards_servers(values);
    if (mode == server_tls::disable) return nullptr;
    const auto made = make_context(TLS_client_method(), values);
    auto* const context = made.get();
    set_server_verification(context, values, mode);
    if (!values.backend_ssl_cert.empty()) {
        if (values.backend_ssl_key.empty()) {
            throw tls_failure{"backend_ssl_cert is set, but backend_ssl_key is not"};
        }
        load_certificate(context, path_of(values, values.backend_ssl_cert),
                         path_of(values, values.backend_ssl_key), passphrase);
    }
    SSL_CTX_set_default_read_buffer_len(context, server_read_bytes);
    // Zero means success here, for once.
    must(SSL_CTX_set_alpn_protos(context, protocol_names.data(), protocol_names.size()) == 0,
         "could not set ALPN protocol name");
    return std::make_shared<const tls_context>(context, mode);
}

/// Other members are as good as servers, also where they call: a certificate that authorities give
/// to people for their log-ins is none of a member.
tls_context_ptr make_for_members(const config::settings& values, const std::string& passphrase)
{
    if (!values.use_watchdog || !values.wd_ssl) return nullptr;
    const auto made = make_context(TLS_method(), values);
    auto* const context = made.get();
    load_certificate(context, path_of(values, values.ssl_cert), path_of(values, values.ssl_key),
                     passphrase);
    load_authorities(context, path_of(values, values.ssl_ca_cert), {});
    load_revocations(context, path_of(values, values.ssl_crl_file));
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
    must(SSL_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER) == 1,
         "could not set certificate purpose");
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
    return std::make_shared<const tls_context>(context);
}

bool uses_https_to_patroni(const config::settings& values)
{
    return values.patroni_urls.text.contains("https://");
}

tls_context_ptr make_for_patroni(const config::settings& values)
{
    if (!uses_https_to_patroni(values)) return nullptr;
    const auto made = make_context(TLS_client_method(), values);
    auto* const context = made.get();
    if (values.patroni_ssl_ca_cert.empty())
        must(SSL_CTX_set_default_verify_paths(context) == 1,
             "could not load the system's root certificates");
    else
        load_authorities(context, path_of(values, values.patroni_ssl_ca_cert), {});
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
    return std::make_shared<const tls_context>(context, server_tls::verify_full);
}

/// Like sslmode=require: certificates name the load balancer, and their CA need not be configured.
tls_context_ptr make_for_peers(const config::settings& values)
{
    if (!values.ssl || (values.peer_hosts.empty() && !values.use_watchdog)) return nullptr;
    const auto made = make_context(TLS_client_method(), values);
    return std::make_shared<const tls_context>(made.get(), server_tls::require);
}

bool is_encrypted(const std::string& path)
{
    std::ifstream file{path};
    const std::string text{std::istreambuf_iterator<char>{file}, {}};
    return text.contains("ENCRYPTED");
}

}  // namespace

tls_context::tls_context(ssl_ctx_st* shared, server_tls mode) : context_(shared), mode_(mode)
{
    SSL_CTX_up_ref(context_);
}

tls_context::~tls_context()
{
    SSL_CTX_free(context_);
}

result<encryption> tls_context::judge_answer(std::span<const std::byte> answer) const
{
    // The server has the next word only after ours.
    if (answer.size() > 1 && answer[0] == std::byte{'S'}) return tls_errc::data_unencrypted;
    if (answer.size() != 1) return tls_errc::answer_unknown;
    if (answer[0] == std::byte{'S'}) return encryption::tls;
    if (answer[0] != std::byte{'N'}) return tls_errc::answer_unknown;
    if (mode_ > server_tls::prefer) return tls_errc::not_offered;
    return encryption::none;
}

tls_contexts make_tls_contexts(const config::settings& values, const std::string& passphrase)
{
    return {make_for_clients(values, passphrase), make_for_servers(values, passphrase),
            make_for_members(values, passphrase), make_for_patroni(values), make_for_peers(values)};
}

std::vector<std::string> tls_files_of(const config::settings& values)
{
    std::vector<std::string> paths;
    const auto add = [&](std::initializer_list<std::string> names) {
        for (const auto& name : names) {
            if (!name.empty()) paths.push_back(path_of(values, name));
        }
    };
    if (values.ssl || (values.use_watchdog && values.wd_ssl))
        add({values.ssl_cert, values.ssl_key, values.ssl_ca_cert, values.ssl_crl_file});
    if (values.ssl) add({values.ssl_ca_cert_dir, values.ssl_dh_params_file});
    if (mode_towards_servers(values) != server_tls::disable) {
        add({values.backend_ssl_cert, values.backend_ssl_key, values.backend_ssl_crl_file});
        if (values.backend_ssl_ca_cert.empty()) add({values.ssl_ca_cert, values.ssl_ca_cert_dir});
        if (values.backend_ssl_ca_cert != "system") add({values.backend_ssl_ca_cert});
    }
    if (uses_https_to_patroni(values)) add({values.patroni_ssl_ca_cert});
    return paths;
}

std::string find_encrypted_key(const config::settings& values)
{
    const auto encrypted = [&values](bool is_used, const std::string& key) {
        const auto path = path_of(values, key);
        return is_used && !key.empty() && is_encrypted(path) ? path : std::string{};
    };
    const bool is_shown_to_members = values.use_watchdog && values.wd_ssl;
    const auto own = encrypted(values.ssl || is_shown_to_members, values.ssl_key);
    if (!own.empty()) return own;
    return encrypted(mode_towards_servers(values) != server_tls::disable, values.backend_ssl_key);
}

bool take_groups(const std::string& curve, const std::function<bool(const std::string&)>& is_taken)
{
    // Most clients guess X25519: another curve costs them a second try. Pgpool-II's default was
    // never meant to forbid it.
    if (curve == "prime256v1" && is_taken("X25519:prime256v1")) return true;
    ERR_clear_error();
    return is_taken(curve);
}

}  // namespace pgtorii::runtime
