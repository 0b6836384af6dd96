#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::config {
namespace {

struct tls_version_name {
    std::string_view pgbouncer_name;
    std::string_view pgtorii_name;
};

/// Sorted from oldest to newest.
constexpr std::array versions{
    tls_version_name{"tlsv1.0", "TLSv1"},
    tls_version_name{"tlsv1.1", "TLSv1.1"},
    tls_version_name{"tlsv1.2", "TLSv1.2"},
    tls_version_name{"tlsv1.3", "TLSv1.3"},
};

/// The index of the oldest version in a list like "tlsv1.2,tlsv1.3".
std::size_t oldest_version(std::string_view list)
{
    constexpr std::size_t secure = 2;
    const auto lower = lower_case(list);
    if (lower == "all" || lower == "legacy") return 0;
    std::size_t found = versions.size();
    for (const auto item : split_list(lower, ',')) {
        const auto* const at = std::ranges::find(versions, item, &tls_version_name::pgbouncer_name);
        found = std::min(found, static_cast<std::size_t>(at - versions.begin()));
    }
    return found == versions.size() ? secure : found;
}

/// Returns true for PgBouncer's names of cipher lists, which OpenSSL does not know.
bool is_cipher_alias(std::string_view ciphers)
{
    constexpr std::array<std::string_view, 8> words{"default",  "secure", "compat", "legacy",
                                                    "insecure", "all",    "normal", "fast"};
    return ciphers.empty() || std::ranges::contains(words, lower_case(ciphers));
}

class tls_converter {
public:
    explicit tls_converter(pgbouncer_conversion& conversion) : conversion_(conversion) {}

    /// Returns whether clients may use TLS.
    bool write_client_tls()
    {
        const auto mode = lower_case(conversion_.value("client_tls_sslmode"));
        if (mode == "disable") return false;
        const auto* const where = conversion_.find("client_tls_sslmode");
        if (conversion_.value("client_tls_cert_file").empty() ||
            conversion_.value("client_tls_key_file").empty()) {
            conversion_.fail(*where, "client_tls_sslmode needs a certificate and a key",
                             "Set client_tls_cert_file and client_tls_key_file.");
            return false;
        }
        conversion_.put("client_tls_sslmode", "ssl", "on");
        put_file("client_tls_cert_file", "ssl_cert");
        put_file("client_tls_key_file", "ssl_key");
        const auto auth = lower_case(conversion_.value("auth_type"));
        // Set ssl_ca_cert only if needed, because it makes pgtorii reject invalid client
        // certificates.
        has_client_authority_ = (mode.starts_with("verify") || auth == "cert" || auth == "hba") &&
                                !conversion_.value("client_tls_ca_file").empty();
        if (has_client_authority_) put_file("client_tls_ca_file", "ssl_ca_cert");
        if (!is_cipher_alias(conversion_.value("client_tls_ciphers")))
            conversion_.put("client_tls_ciphers", "ssl_ciphers");
        const auto curve = conversion_.value("client_tls_ecdhcurve");
        if (!curve.empty() && curve != "auto" && curve != "none")
            conversion_.put("client_tls_ecdhcurve", "ssl_ecdh_curve");
        return true;
    }

    /// Returns whether servers may use TLS.
    bool write_servers()
    {
        auto mode = lower_case(conversion_.value("server_tls_sslmode"));
        if (mode == "allow") mode = "prefer";
        conversion_.put("server_tls_sslmode", "backend_ssl_mode", mode);
        if (mode == "disable") return false;
        // If a CA is set, pgtorii verifies the server's certificate in every mode.
        if (mode.starts_with("verify")) {
            if (conversion_.value("server_tls_ca_file").empty())
                conversion_.add("backend_ssl_ca_cert", "system", "server_tls_ca_file is not set");
            put_file("server_tls_ca_file", "backend_ssl_ca_cert");
        } else if (has_client_authority_ && !conversion_.is_direct()) {
            conversion_.warn(
                conversion_.place_of("client_tls_ca_file"),
                "pgtorii also verifies the servers' certificates by client_tls_ca_file",
                "If another authority has signed them, set backend_ssl_ca_cert.");
        }
        put_file("server_tls_cert_file", "backend_ssl_cert");
        put_file("server_tls_key_file", "backend_ssl_key");
        return true;
    }

    /// pgtorii has one minimum TLS version for clients and servers, so the newer one is used.
    void write_version(bool has_clients, bool has_servers)
    {
        if (!has_clients && !has_servers) return;
        std::string_view strict = has_clients ? "client_tls_protocols" : "server_tls_protocols";
        std::string_view lax = has_servers ? "server_tls_protocols" : strict;
        const auto version_of = [this](std::string_view setting) {
            return oldest_version(conversion_.value(setting));
        };
        if (version_of(strict) < version_of(lax)) std::swap(strict, lax);
        const std::string version{versions[version_of(strict)].pgtorii_name};
        if (conversion_.find(strict) != nullptr)
            conversion_.put(strict, "ssl_min_protocol_version", version);
        if (version_of(strict) != version_of(lax))
            conversion_.warn(conversion_.place_of(conversion_.find(lax) != nullptr ? lax : strict),
                             fmt::format("both clients and servers need at least {}", version),
                             "Give client_tls_protocols and server_tls_protocols the same value.");
    }

private:
    void put_file(std::string_view setting, const std::string& parameter)
    {
        const auto name = conversion_.value(setting);
        if (!name.empty())
            conversion_.put(setting, parameter, path_beside(conversion_.path(), name));
    }

    pgbouncer_conversion& conversion_;
    bool has_client_authority_ = false;
};

}  // namespace

void convert_tls(pgbouncer_conversion& conversion)
{
    tls_converter tls(conversion);
    const bool has_clients = tls.write_client_tls();
    const bool has_servers = tls.write_servers();
    tls.write_version(has_clients, has_servers);
}

}  // namespace pgtorii::config
