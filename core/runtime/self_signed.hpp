#pragma once

#include "config/text/secret.hpp"

#include <string>
#include <vector>

namespace pgtorii::runtime {

/// Both in PEM.
struct certificate_pair {
    std::string certificate;
    config::secret key;
};

/// A new key, and a certificate for `hosts` and localhost that is signed by it and valid for ten
/// years. Throws tls_failure.
certificate_pair make_self_signed(const std::vector<std::string>& hosts);

}  // namespace pgtorii::runtime
