#include "core/links/cancel_registry.hpp"

#include "core/base/always_assert.hpp"
#include "protocol/startup.hpp"

#include <algorithm>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <utility>

namespace pgtorii::core {

namespace {

/// Random bytes, each given once. OpenSSL is asked for many at a time: a call takes it as long as
/// the rest of a short login.
void draw(std::span<std::byte> into)
{
    constexpr std::size_t reserve_bytes = 1024;
    static thread_local std::array<std::byte, reserve_bytes> reserve;
    static thread_local std::size_t left = 0;
    always_assert(into.size() <= reserve_bytes);
    if (left < into.size()) {
        const int drawn = ::RAND_bytes(reinterpret_cast<unsigned char*>(reserve.data()),
                                       static_cast<int>(reserve_bytes));
        always_assert(drawn == 1);
        left = reserve_bytes;
    }
    left -= into.size();
    const auto given = std::span{reserve}.subspan(left, into.size());
    std::ranges::copy(given, into.begin());
    ::OPENSSL_cleanse(given.data(), given.size());
}

/// No Unix system has IDs above Linux's PID_MAX_LIMIT. Those of Windows are multiples of four.
constexpr bool may_be_process_id(std::uint32_t number)
{
    constexpr std::uint32_t pid_max_limit = 1U << 22U;
    return number <= pid_max_limit || number % 4 == 0;
}

}  // namespace

cancel_key cancel_registry::add(session_key whose, std::size_t secret_bytes)
{
    static_assert(sizeof(short_secret) == protocol::cancel_secret_bytes_3_0);
    static_assert(sizeof(long_secret) == protocol::cancel_secret_bytes_3_2);
    entry made;
    made.session = whose.session;
    made.worker = whose.worker;
    if (secret_bytes == sizeof(long_secret)) {
        made.longer = std::make_unique<long_secret>();
        draw(*made.longer);
    } else {
        always_assert(secret_bytes == sizeof(short_secret));
        draw(made.secret);
    }
    cancel_key key;
    const auto bytes = made.bytes();
    key.secret.assign(bytes.begin(), bytes.end());
    for (;;) {
        draw(std::as_writable_bytes(std::span{&key.pid, 1}));
        key.pid &= 0x7fffffff;
        if (may_be_process_id(key.pid)) continue;
        const std::lock_guard guard{mutex_};
        if (sessions_.try_emplace(key.pid, std::move(made)).second) return key;
    }
}

void cancel_registry::remove(std::uint32_t pid)
{
    const std::lock_guard guard{mutex_};
    sessions_.erase(pid);
    last_requests_.erase(pid);
    const auto [first, last] = aliases_by_session_.equal_range(pid);
    for (auto each = first; each != last; ++each) sessions_by_alias_.erase(each->second);
    aliases_by_session_.erase(first, last);
}

bool cancel_registry::add_request(std::uint32_t pid, std::uint32_t request_id)
{
    const std::lock_guard guard{mutex_};
    if (!sessions_.contains(pid)) return false;
    const auto [last, is_first] = last_requests_.try_emplace(pid, request_id);
    return is_first || std::exchange(last->second, request_id) != request_id;
}

bool cancel_registry::add_alias(std::uint32_t backend_pid, std::uint32_t session_id)
{
    const std::lock_guard guard{mutex_};
    const auto [place, is_new] = sessions_by_alias_.try_emplace(backend_pid, session_id);
    if (is_new) aliases_by_session_.emplace(session_id, backend_pid);
    return place->second == session_id;
}

std::optional<cancel_registry::named_session> cancel_registry::find_session(std::uint32_t pid) const
{
    const std::lock_guard guard{mutex_};
    const auto alias = sessions_by_alias_.find(pid);
    const auto found = sessions_.find(alias == sessions_by_alias_.end() ? pid : alias->second);
    if (found == sessions_.end()) return std::nullopt;
    return named_session{{.worker = found->second.worker, .session = found->second.session},
                         found->first};
}

std::optional<session_key> cancel_registry::find(std::uint32_t pid,
                                                 std::span<const std::byte> secret) const
{
    const std::lock_guard guard{mutex_};
    const auto found = sessions_.find(pid);
    if (found == sessions_.end()) return std::nullopt;
    const auto wanted = found->second.bytes();
    if (secret.size() != wanted.size() ||
        ::CRYPTO_memcmp(secret.data(), wanted.data(), wanted.size()) != 0) {
        return std::nullopt;
    }
    return session_key{.worker = found->second.worker, .session = found->second.session};
}

std::size_t cancel_registry::size() const
{
    const std::lock_guard guard{mutex_};
    return sessions_.size();
}

}  // namespace pgtorii::core
