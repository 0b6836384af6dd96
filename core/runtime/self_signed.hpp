#pragma once

#include "config/text/secret.hpp"

#include <string>

namespace pgtorii::runtime {

/// Both in PEM.
struct certificate_pair {
    std::string certificate;
    config::secret key;
};

/// A new key, and a certificate for `host` and localhost that is signed by it and valid for ten
/// years. Throws tls_failure.
certificate_pair make_self_signed(const std::string& host);

}  // namespace pgtorii::runtime
