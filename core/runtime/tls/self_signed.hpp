#pragma once

#include "config/text/secret.hpp"

#include <string>
#include <vector>

namespace pgtorii::runtime {

/// A certificate and its key, in PEM format.
struct certificate_pair {
    std::string certificate;
    config::secret key;
};

/// Creates a key and a self-signed certificate for `hosts` and localhost, valid for ten years.
/// Throws tls_failure.
certificate_pair make_self_signed(const std::vector<std::string>& hosts);

}  // namespace pgtorii::runtime
