#include "admin/problems/certificate_problems.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <ctime>

namespace pgtorii::admin::problems {

namespace {

std::chrono::sys_seconds time_of(const ASN1_TIME* time)
{
    std::tm parts{};
    ASN1_TIME_to_tm(time, &parts);
    return std::chrono::sys_seconds{std::chrono::seconds{::timegm(&parts)}};
}

void add_certificate(std::vector<certificate>& to, std::string_view parameter,
                     const runtime::tls_context_ptr& context)
{
    const X509* first = context ? SSL_CTX_get0_certificate(context->get()) : nullptr;
    if (!first) return;
    STACK_OF(X509)* chain = nullptr;
    SSL_CTX_ctrl(context->get(), SSL_CTRL_GET_CHAIN_CERTS, 0, static_cast<void*>(&chain));
    for (int i = 0; i < sk_X509_num(chain); ++i) {
        const X509* const issuer = sk_X509_value(chain, i);
        if (time_of(X509_get0_notAfter(issuer)) < time_of(X509_get0_notAfter(first)))
            first = issuer;
    }
    to.push_back(
        {parameter, time_of(X509_get0_notBefore(first)), time_of(X509_get0_notAfter(first))});
}

}  // namespace

std::vector<certificate> certificates_of(const runtime::tls_contexts& tls)
{
    std::vector<certificate> found;
    add_certificate(found, "ssl_cert", tls.clients ? tls.clients : tls.members);
    add_certificate(found, "backend_ssl_cert", tls.servers);
    return found;
}

std::vector<problem> find_expiring_certificates(const std::vector<certificate>& all,
                                                std::chrono::system_clock::time_point now)
{
    using std::chrono::seconds;
    std::vector<problem> found;
    for (const auto& each : all) {
        // Nanoseconds would overflow for a certificate that is valid until the year 9999.
        const auto left = each.not_after - std::chrono::floor<seconds>(now);
        if (left > std::min<seconds>(std::chrono::days{14}, (each.not_after - each.not_before) / 5))
            continue;
        const bool has_expired = left.count() < 0;
        found.push_back(
            {.code = has_expired ? "certificate_expired" : "certificate_expiring",
             .level = has_expired ? severity::error : severity::warning,
             .subject = std::string{each.parameter},
             .message = fmt::format("a certificate in {} {}", each.parameter,
                                    has_expired ? "has expired" : "expires soon"),
             .detail = fmt::format("Peers that verify it reject it after {:%F %T} UTC.",
                                   fmt::gmtime(each.not_after.time_since_epoch().count())),
             .hint = "Replace the certificate, and run pgtorii reload."});
    }
    return found;
}

}  // namespace pgtorii::admin::problems
