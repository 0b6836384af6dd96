#include "core/runtime/tls/self_signed.hpp"

#include "config/auth/ip_address.hpp"
#include "core/runtime/tls/tls_context.hpp"

#include <fmt/format.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <cstdint>
#include <memory>
#include <set>
#include <string_view>

namespace pgtorii::runtime {

namespace {

void require_success(bool is_done)
{
    if (!is_done) throw tls_failure{"could not create a self-signed certificate"};
}

std::string_view written_to(BIO* memory)
{
    char* bytes = nullptr;
    const auto size = BIO_get_mem_data(memory, &bytes);
    return {bytes, static_cast<std::size_t>(size)};
}

void describe_certificate(X509* certificate, const std::vector<std::string>& hosts)
{
    constexpr int day_count = 3'650;
    constexpr long clock_tolerance = 3'600;
    std::uint64_t serial = 0;
    require_success(RAND_bytes(reinterpret_cast<unsigned char*>(&serial), sizeof serial) == 1 &&
                    ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), serial) == 1 &&
                    X509_set_version(certificate, X509_VERSION_3) == 1 &&
                    X509_gmtime_adj(X509_getm_notBefore(certificate), -clock_tolerance) &&
                    X509_time_adj_ex(X509_getm_notAfter(certificate), day_count, 0, nullptr));
    auto* const name = X509_get_subject_name(certificate);
    const auto host = hosts.front().substr(0, ub_common_name);
    const auto* const text = reinterpret_cast<const unsigned char*>(host.c_str());
    require_success(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, text, -1, -1, 0) == 1 &&
                    X509_set_issuer_name(certificate, name) == 1);
    std::string others;
    for (const auto& each : std::set(hosts.begin(), hosts.end())) {
        // Before version 15, libpq compares an address only with the DNS names.
        others += fmt::format("DNS:{},", each);
        if (config::ip_address::parse(each)) others += fmt::format("IP:{},", each);
    }
    others += "DNS:localhost,IP:127.0.0.1,IP:::1";
    const std::unique_ptr<X509_EXTENSION, decltype(&X509_EXTENSION_free)> names{
        X509V3_EXT_conf_nid(nullptr, nullptr, NID_subject_alt_name, others.c_str()),
        X509_EXTENSION_free};
    require_success(names && X509_add_ext(certificate, names.get(), -1) == 1);
}

}  // namespace

certificate_pair make_self_signed(const std::vector<std::string>& hosts)
{
    using memory = std::unique_ptr<BIO, decltype(&BIO_free)>;
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key{
        EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free};
    const std::unique_ptr<X509, decltype(&X509_free)> certificate{X509_new(), X509_free};
    const memory public_text{BIO_new(BIO_s_mem()), BIO_free};
    const memory secret_text{BIO_new(BIO_s_secmem()), BIO_free};
    require_success(key && certificate && public_text && secret_text);
    describe_certificate(certificate.get(), hosts);
    require_success(X509_set_pubkey(certificate.get(), key.get()) == 1 &&
                    X509_sign(certificate.get(), key.get(), EVP_sha256()) > 0 &&
                    PEM_write_bio_X509(public_text.get(), certificate.get()) == 1 &&
                    PEM_write_bio_PrivateKey(secret_text.get(), key.get(), nullptr, nullptr, 0,
                                             nullptr, nullptr) == 1);
    return {std::string{written_to(public_text.get())},
            config::secret{written_to(secret_text.get())}};
}

}  // namespace pgtorii::runtime
