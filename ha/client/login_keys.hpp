#pragma once

#include "core/base/result.hpp"
#include "protocol/scram_client.hpp"

#include <functional>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// The keys by which a check shows its password to a server. Slow: as many rounds of hashing as the
/// server says, which may be a second's work. The last ones are remembered, since checks log in
/// again and again. Any thread.
[[nodiscard]] result<protocol::scram_client_keys>
derive_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted);

/// The same if they are remembered, at once.
std::optional<protocol::scram_client_keys>
known_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted);

/// Makes the keys that a login can't go on without. Empty: it needs none.
using key_maker = std::function<result<protocol::scram_client_keys>()>;

}  // namespace pgtorii::ha
