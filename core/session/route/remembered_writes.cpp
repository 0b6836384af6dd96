#include "core/session/route/remembered_writes.hpp"

#include "routing/literal_key.hpp"

namespace pgtorii::core {

namespace {

/// What a statement is known by: its text but for literals, and what its names mean for this
/// session.
std::uint64_t fingerprint(const session_state& session, std::string_view sql)
{
    std::string key;
    if (!routing::make_literal_key(sql, key)) key = sql;
    for (const auto part : {session.client.database(), session.client.user()}) {
        key += '\0';
        key += part;
    }
    for (const auto& each : session.record.settings.recorded_namespace()) {
        key += '\0';
        key += each;
    }
    return std::hash<std::string>{}(key);
}

}  // namespace

bool is_remembered_write(const session_state& session, std::string_view sql)
{
    auto& home = session.home();
    return !session.cluster().repaired.is_empty() &&
           session.cluster().repaired.contains(fingerprint(session, sql), home.loop.now());
}

void remember_write(session_state& session, std::string_view sql)
{
    session.cluster().repaired.remember(
        fingerprint(session, sql), session.home().loop.now(),
        session.client.settings->repair_memory_expire,
        static_cast<std::size_t>(session.client.settings->repair_memory_size));
}

}  // namespace pgtorii::core
