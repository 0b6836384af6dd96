#include "ha/client/login_keys.hpp"

#include "config/text/secret.hpp"

#include <algorithm>
#include <cstddef>
#include <list>
#include <mutex>
#include <utility>

namespace pgtorii::ha {
namespace {

struct cached_keys {
    config::secret password;
    protocol::scram_client::derivation from;
    protocol::scram_client_keys keys;
};

/// The size of the cache. Checks use few users, but each may have another salt on every server.
constexpr std::size_t cached_keys_count_max = 64;

std::mutex mutex;                  // protects the cache below
std::list<cached_keys> key_cache;  // the newest first

std::list<cached_keys>::iterator find(const std::string& password,
                                      const protocol::scram_client::derivation& wanted)
{
    return std::ranges::find_if(key_cache, [&](const cached_keys& each) {
        return each.from.iteration_count == wanted.iteration_count &&
               each.from.salt == wanted.salt && each.password.view() == password;
    });
}

}  // namespace

std::optional<protocol::scram_client_keys>
cached_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted)
{
    const std::lock_guard guard{mutex};
    const auto found = find(password, wanted);
    if (found == key_cache.end()) return std::nullopt;
    key_cache.splice(key_cache.begin(), key_cache, found);
    return found->keys;
}

result<protocol::scram_client_keys>
derive_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted)
{
    if (const auto keys = cached_login_keys(password, wanted)) return *keys;
    const auto computed =
        protocol::derive_scram_keys(password, wanted.salt, wanted.iteration_count);
    if (computed.has_error()) return computed;
    const std::lock_guard guard{mutex};
    if (find(password, wanted) != key_cache.end()) return computed;
    key_cache.push_front({config::secret{password}, wanted, *computed});
    if (key_cache.size() > cached_keys_count_max) key_cache.pop_back();
    return computed;
}

}  // namespace pgtorii::ha
