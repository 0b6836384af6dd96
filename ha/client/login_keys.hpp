#pragma once

#include "core/base/result.hpp"
#include "protocol/scram_client.hpp"

#include <functional>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// Derives the SCRAM keys for an internal login. The server chooses the iteration count, so this
/// may take a second. Recent keys are cached, because checks log in repeatedly. Thread-safe.
[[nodiscard]] result<protocol::scram_client_keys>
derive_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted);

/// Returns the keys only if they are cached.
std::optional<protocol::scram_client_keys>
cached_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted);

/// Derives the SCRAM keys that a login is waiting for. It is empty if the login needs none.
using key_derivation = std::function<result<protocol::scram_client_keys>()>;

}  // namespace pgtorii::ha
