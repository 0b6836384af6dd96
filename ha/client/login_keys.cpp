#include "ha/client/login_keys.hpp"

#include "config/text/secret.hpp"

#include <algorithm>
#include <cstddef>
#include <list>
#include <mutex>
#include <utility>

namespace pgtorii::ha {
namespace {

struct derived {
    config::secret password;
    protocol::scram_client::derivation from;
    protocol::scram_client_keys keys;
};

/// The size of the cache. Checks use few users, but each may have another salt on every server.
constexpr std::size_t derived_count_max = 64;

std::mutex mutex;          // protects the cache below
std::list<derived> known;  // the newest first

std::list<derived>::iterator find(const std::string& password,
                                  const protocol::scram_client::derivation& wanted)
{
    return std::ranges::find_if(known, [&](const derived& each) {
        return each.from.iteration_count == wanted.iteration_count &&
               each.from.salt == wanted.salt && each.password.view() == password;
    });
}

}  // namespace

std::optional<protocol::scram_client_keys>
known_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted)
{
    const std::lock_guard guard{mutex};
    const auto found = find(password, wanted);
    if (found == known.end()) return std::nullopt;
    known.splice(known.begin(), known, found);
    return found->keys;
}

result<protocol::scram_client_keys>
derive_login_keys(const std::string& password, const protocol::scram_client::derivation& wanted)
{
    if (const auto keys = known_login_keys(password, wanted)) return *keys;
    const auto made = protocol::derive_scram_keys(password, wanted.salt, wanted.iteration_count);
    if (made.has_error()) return made;
    const std::lock_guard guard{mutex};
    if (find(password, wanted) != known.end()) return made;
    known.push_front({config::secret{password}, wanted, *made});
    if (known.size() > derived_count_max) known.pop_back();
    return made;
}

}  // namespace pgtorii::ha
