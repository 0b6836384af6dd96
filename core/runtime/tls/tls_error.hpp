#pragma once

#include "core/base/result.hpp"

#include <cstdint>
#include <string>
#include <type_traits>

namespace pgtorii::runtime {

/// What can be wrong before a handshake begins. The words are libpq's.
enum class tls_errc {
    not_offered = 1,   ///< The server said N, and backend_ssl_mode wants TLS.
    answer_unknown,    ///< Neither S nor N. Whatever was meant: nobody is proven to have said it.
    data_unencrypted,  ///< Somebody has put bytes behind the answer.
};
error_code make_error_code(tls_errc value);

/// An error of OpenSSL's queue.
error_code make_openssl_error(unsigned long code);
/// A certificate that can't be trusted, by X509_STORE_CTX_get_error's number.
error_code make_certificate_error(long verdict);

/// Who did not like whom in a handshake that has failed.
enum class tls_blame : std::uint8_t {
    nobody,       ///< The connection, or bytes that are no TLS.
    certificate,  ///< The peer has shown one that can't be trusted.
    refused,      ///< The peer has ended it by an alert: our certificate, most often.
};
struct tls_verdict {
    tls_blame who = tls_blame::nobody;
    std::string reason;  ///< OpenSSL's words, without anything before them.
};
tls_verdict verdict_of(const error_code& failure);

}  // namespace pgtorii::runtime

template <>
struct boost::system::is_error_code_enum<pgtorii::runtime::tls_errc> : std::true_type {};
