#include "core/session/route/remembered_writes.hpp"

#include "core/statistics/census.hpp"
#include "protocol/message.hpp"
#include "routing/sql/literal_key.hpp"

namespace pgtorii::core {

std::uint64_t statement_fingerprint(const client& client, const session_record& record,
                                    std::string_view sql)
{
    // Only the beginning of a longer Query is still known when a standby refuses it.
    if (sql.size() + protocol::frame_header::size >=
        static_cast<std::size_t>(client.settings->repair_bytes_max))
        sql = sql.substr(0, kept_statement_bytes);
    std::string key;
    if (!routing::make_literal_key(sql, key) && !routing::make_comment_key(sql, key)) key = sql;
    for (const auto part : {client.database(), client.user()}) {
        key += '\0';
        key += part;
    }
    for (const auto& each : record.settings.recorded_namespace()) {
        key += '\0';
        key += each;
    }
    return std::hash<std::string>{}(key);
}

bool is_remembered_write(const client& client, const session_record& record, std::string_view sql)
{
    auto& home = client.home;
    return !client.cluster().remembered_writes.is_empty() &&
           client.cluster().remembered_writes.contains(statement_fingerprint(client, record, sql),
                                                       home.loop.now());
}

void remember_write(const client& client, const session_record& record, std::string_view sql)
{
    client.cluster().remembered_writes.remember(
        statement_fingerprint(client, record, sql), client.home.loop.now(),
        client.settings->repair_memory_expire,
        static_cast<std::size_t>(client.settings->repair_memory_size));
}

void remember_writes(const client& client, const session_record& record,
                     const std::vector<prepared_ptr>& statements)
{
    for (const auto& each : statements) {
        if (each) remember_write(client, record, each->text);
    }
}

}  // namespace pgtorii::core
