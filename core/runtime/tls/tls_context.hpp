#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/result.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

struct ssl_ctx_st;  // OpenSSL's SSL_CTX

namespace pgtorii::runtime {

/// A certificate, a key or another setting of TLS that can't be used.
struct tls_failure : std::runtime_error {
    tls_failure(const std::string& message, std::string advice = {})
        : std::runtime_error(message),
          hint(std::move(advice))
    {
    }
    std::string hint;
};

enum class encryption : std::uint8_t { none, tls };

/// Certificates, keys and rules of one side of the process, as the configuration had them when it
/// was made. Never changes: a reload makes another one, and connections keep the one that they were
/// made with. Any thread.
class tls_context {
public:
    explicit tls_context(ssl_ctx_st* shared, config::server_tls mode = config::server_tls::disable);
    ~tls_context();
    tls_context(const tls_context&) = delete;
    tls_context& operator=(const tls_context&) = delete;

    ssl_ctx_st* get() const { return context_; }

    // Of that towards servers:
    /// What a server's answer to SSLRequest (all that has come) means for what follows. Errors:
    /// tls_errc; the connection is to be closed, and what has come is to be shown to nobody.
    [[nodiscard]] result<encryption> judge_answer(std::span<const std::byte> answer) const;
    bool verifies_host() const { return mode_ == config::server_tls::verify_full; }

private:
    ssl_ctx_st* context_;
    config::server_tls mode_;
};

/// What a client speaks inside of TLS.
enum class tls_protocol : std::uint8_t { postgresql, http };

using tls_context_ptr = std::shared_ptr<const tls_context>;

/// Of each side. Null: that side speaks plain text only.
struct tls_contexts {
    tls_context_ptr clients;
    tls_context_ptr servers;
    /// Of the watchdog: for both ends, and both show ssl_cert.
    tls_context_ptr members{};
    tls_context_ptr patroni{};  ///< For https in patroni_urls.
    tls_context_ptr peers{};    ///< For cancel requests to other instances.
};

/// What the settings ask for. `passphrase`: of encrypted keys. Throws tls_failure.
tls_contexts make_tls_contexts(const config::settings& values, const std::string& passphrase = {});

/// Returns the paths of the files and directories that make_tls_contexts() reads.
std::vector<std::string> tls_files_of(const config::settings& values);

/// The path of a key file that `values` name and that needs a passphrase; empty if there is none.
std::string find_encrypted_key(const config::settings& values);

/// Sets the groups for key exchange that ssl_ecdh_curve stands for, by `is_taken`, which returns
/// false for a list that the library refuses. The default allows X25519, too, unless the library
/// does not have it, as in FIPS mode.
bool take_groups(const std::string& curve, const std::function<bool(const std::string&)>& is_taken);

}  // namespace pgtorii::runtime
