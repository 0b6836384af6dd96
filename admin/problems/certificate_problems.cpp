#include "admin/problems/certificate_problems.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <ctime>

namespace pgtorii::admin::problems {

namespace {

using runtime::certificate_validity;

void add_certificate(std::vector<certificate>& to, std::string_view parameter,
                     const runtime::tls_context_ptr& context)
{
    const X509* const first = context ? SSL_CTX_get0_certificate(context->get()) : nullptr;
    if (!first) return;
    auto validity = certificate_validity::of(*first);
    STACK_OF(X509)* chain = nullptr;
    SSL_CTX_ctrl(context->get(), SSL_CTRL_GET_CHAIN_CERTS, 0, static_cast<void*>(&chain));
    for (int i = 0; i < sk_X509_num(chain); ++i)
        validity.limit_to(certificate_validity::of(*sk_X509_value(chain, i)));
    to.push_back({parameter, validity.not_before, validity.not_after});
}

bool is_near_end(const certificate_validity& validity, std::chrono::system_clock::time_point now)
{
    return validity.left(now) <=
           std::min<std::chrono::seconds>(std::chrono::days{14},
                                          (validity.not_after - validity.not_before) / 5);
}

std::string end_of(const certificate_validity& validity)
{
    return fmt::format("{:%F %T} UTC", fmt::gmtime(validity.not_after.time_since_epoch().count()));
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
    std::vector<problem> found;
    for (const auto& each : all) {
        const certificate_validity validity{each.not_before, each.not_after};
        if (!is_near_end(validity, now)) continue;
        const bool has_expired = validity.left(now).count() < 0;
        found.push_back(
            {.code = has_expired ? "certificate_expired" : "certificate_expiring",
             .level = has_expired ? severity::error : severity::warning,
             .subject = std::string{each.parameter},
             .message = fmt::format("a certificate in {} {}", each.parameter,
                                    has_expired ? "has expired" : "expires soon"),
             .detail = fmt::format("Peers that verify it reject it after {}.", end_of(validity)),
             .hint = "Replace the certificate, and run pgtorii reload."});
    }
    return found;
}

std::optional<problem> find_expiring_server_certificate(const ha::server_evidence& server,
                                                        std::chrono::system_clock::time_point now)
{
    const auto& validity = server.facts.certificate;
    if (!server.answers || !validity || !is_near_end(*validity, now)) return std::nullopt;
    return problem{
        .code = "server_certificate_expiring",
        .level = severity::notice,
        .node = server.id(),
        .message = "the server's certificate or that of its CA expires soon",
        .detail = fmt::format("pgtorii cannot connect to it after {}.", end_of(*validity)),
        .hint = "Replace the certificate, and reload the server. For a new CA, first add its "
                "certificate to the file in backend_ssl_ca_cert."};
}

}  // namespace pgtorii::admin::problems
