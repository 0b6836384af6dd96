#include "core/runtime/tls/tls_error.hpp"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>

#include <string>

namespace pgtorii::runtime {

namespace {

class negotiation_category final : public boost::system::error_category {
public:
    const char* name() const noexcept override { return "pgtorii.tls"; }
    std::string message(int value) const override
    {
        switch (static_cast<tls_errc>(value)) {
        case tls_errc::not_offered: return "server does not support SSL, but SSL was required";
        case tls_errc::answer_unknown: return "received invalid response to SSL negotiation";
        case tls_errc::data_unencrypted: return "received unencrypted data after SSL response";
        }
        return "unknown SSL error";
    }
};

class openssl_category final : public boost::system::error_category {
public:
    const char* name() const noexcept override { return "openssl"; }
    std::string message(int value) const override
    {
        // The code fills 32 bits without a sign.
        const auto code = static_cast<unsigned int>(value);
        const char* const text = ERR_reason_error_string(code);
        return text ? fmt::format("SSL error: {}", text) : fmt::format("SSL error {:#x}", code);
    }
};

class certificate_category final : public boost::system::error_category {
public:
    const char* name() const noexcept override { return "openssl.x509"; }
    std::string message(int value) const override
    {
        return fmt::format("SSL error: certificate verify failed: {}",
                           X509_verify_cert_error_string(value));
    }
};

template <class Category>
error_code coded(int value)
{
    static const Category category;
    return {value, category};
}

}  // namespace

error_code make_error_code(tls_errc value)
{
    return coded<negotiation_category>(static_cast<int>(value));
}

error_code make_openssl_error(unsigned long code)
{
    return coded<openssl_category>(static_cast<int>(code));
}

error_code make_certificate_error(long verdict)
{
    return coded<certificate_category>(static_cast<int>(verdict));
}

tls_verdict verdict_of(const error_code& failure)
{
    if (failure == make_certificate_error(failure.value()))
        return {tls_blame::certificate, X509_verify_cert_error_string(failure.value())};
    const auto code = static_cast<unsigned int>(failure.value());
    const bool is_openssl = failure == make_openssl_error(code);
    // What a peer says by an alert has the alert's number above this one.
    if (!is_openssl || ERR_GET_REASON(code) < SSL_AD_REASON_OFFSET)
        return {tls_blame::nobody, failure.message()};
    const char* const text = ERR_reason_error_string(code);
    return {tls_blame::refused, text ? text : "an alert"};
}

}  // namespace pgtorii::runtime
