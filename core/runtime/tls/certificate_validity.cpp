#include "core/runtime/tls/certificate_validity.hpp"

#include <openssl/x509.h>

#include <ctime>

namespace pgtorii::runtime {

certificate_validity certificate_validity::of(const x509_st& certificate)
{
    const auto time_of = [](const ASN1_TIME* time) {
        std::tm parts{};
        ASN1_TIME_to_tm(time, &parts);
        return std::chrono::sys_seconds{std::chrono::seconds{::timegm(&parts)}};
    };
    return {time_of(X509_get0_notBefore(&certificate)), time_of(X509_get0_notAfter(&certificate))};
}

}  // namespace pgtorii::runtime
