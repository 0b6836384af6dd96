#pragma once

#include <chrono>

struct x509_st;  // OpenSSL's X509

namespace pgtorii::runtime {

struct certificate_validity {
    std::chrono::sys_seconds not_before;
    std::chrono::sys_seconds not_after;

    static certificate_validity of(const x509_st& certificate);

    /// Returns the time that is left; negative after the end.
    std::chrono::seconds left(std::chrono::system_clock::time_point now) const
    {
        // Nanoseconds would overflow for a certificate that is valid until the year 9999.
        return not_after - std::chrono::floor<std::chrono::seconds>(now);
    }
    /// Takes the validity of another certificate of the chain, if that ends earlier.
    void limit_to(const certificate_validity& other)
    {
        if (other.not_after < not_after) *this = other;
    }
};

}  // namespace pgtorii::runtime
