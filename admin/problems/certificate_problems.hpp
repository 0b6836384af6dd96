#pragma once

#include "admin/problems/problem.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/view/evidence.hpp"

#include <chrono>
#include <optional>
#include <string_view>
#include <vector>

namespace pgtorii::admin::problems {

/// The validity of a certificate that pgtorii presents.
struct certificate {
    std::string_view parameter;
    std::chrono::sys_seconds not_before;
    std::chrono::sys_seconds not_after;
};

/// Returns the loaded certificates, which may be older than the files. For a chain, returns the
/// certificate that expires first.
std::vector<certificate> certificates_of(const runtime::tls_contexts& tls);

/// Warns in the last 14 days, but no earlier than in the last fifth of a certificate's life.
std::vector<problem> find_expiring_certificates(const std::vector<certificate>& all,
                                                std::chrono::system_clock::time_point now);

/// The same rule for the chain that a server has presented, as a notice.
std::optional<problem> find_expiring_server_certificate(const ha::server_evidence& server,
                                                        std::chrono::system_clock::time_point now);

}  // namespace pgtorii::admin::problems
