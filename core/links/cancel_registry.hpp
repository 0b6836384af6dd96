#pragma once

#include "core/base/session_key.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

/// The cancel key that a session was given: random bits, never a server's, so that it says nothing
/// about servers and a former user of a link can't cancel the next one's queries.
struct cancel_key {
    std::uint32_t pid = 0;  ///< The session ID: positive, unique, and never the ID of a process.
    std::vector<std::byte> secret;
};

/// Which worker and session a cancel key names. Process-wide; one short look under a mutex for each
/// login, end of a session, and cancel request.
class cancel_registry {
public:
    /// A new key, whose secret has protocol::cancel_secret_bytes_3_0 or _3_2 bytes.
    cancel_key add(session_key whose, std::size_t secret_bytes);
    void remove(std::uint32_t pid);
    /// The session that was given this key. Secrets are compared in constant time.
    std::optional<session_key> find(std::uint32_t pid, std::span<const std::byte> secret) const;
    std::size_t size() const;
    /// Records a forwarded request. Returns false for a duplicate, which an instance with two
    /// addresses receives, and which could cancel the next statement.
    bool add_request(std::uint32_t pid, std::uint32_t request_id);

    /// Lets the ID of a server process name a session until that ends. Returns false if it names
    /// another one, which has it from another server.
    bool add_alias(std::uint32_t backend_pid, std::uint32_t session_id);
    struct named_session {
        session_key key;
        std::uint32_t id = 0;
    };
    /// Finds a session by its ID or an alias. The caller must check the privileges.
    std::optional<named_session> find_session(std::uint32_t pid) const;

private:
    using short_secret = std::array<std::byte, 4>;
    using long_secret = std::array<std::byte, 32>;
    struct entry {
        std::uint64_t session = 0;
        int worker = 0;
        short_secret secret{};
        std::unique_ptr<long_secret> longer;  // instead, for clients that take one

        std::span<const std::byte> bytes() const
        {
            if (longer) return *longer;
            return secret;
        }
    };

    mutable std::mutex mutex_;
    std::unordered_map<std::uint32_t, entry> sessions_;  // by pid
    std::unordered_map<std::uint32_t, std::uint32_t> sessions_by_alias_;
    std::unordered_multimap<std::uint32_t, std::uint32_t> aliases_by_session_;
    std::unordered_map<std::uint32_t, std::uint32_t> last_requests_;  // by pid
};

}  // namespace pgtorii::core
