#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"

#include <memory>

namespace pgtorii::runtime {

/// Reads certificates and keys, and has ssl_passphrase_command asked where a key needs it, without
/// blocking the thread. Throws tls_failure.
awaitable<tls_contexts> load_tls(executor home, std::shared_ptr<const config::settings> values);

/// The same for the start, when there is nobody to block yet.
tls_contexts load_tls_now(const std::shared_ptr<const config::settings>& values);

}  // namespace pgtorii::runtime
