#include "core/session/parts/internal_messages.hpp"

#include "core/base/always_assert.hpp"

#include <functional>
#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::string_view internal_name = "pgtorii: internal statement";

}  // namespace

void send_buffered(session_home& home, server_link& link)
{
    auto& built = home.replies;
    link.send(built.bytes());
    built.clear();
}

void send_internal_query(session_home& home, server_link& link, std::string_view sql)
{
    always_assert(home.replies.is_empty());
    home.replies.query(sql);
    send_buffered(home, link);
    link.statements.erase(std::string{});
    link.ledger.expect(protocol::expected_kind::query, internal_tag, true);
}

void send_internal_sync(session_home& home, server_link& link)
{
    home.replies.sync();
    send_buffered(home, link);
    link.ledger.expect(protocol::expected_kind::sync, internal_tag, true);
}

void append_internal_statement(session_home& home, server_link& link, std::string_view sql,
                               std::uint32_t tag)
{
    using protocol::expected_kind;
    auto& out = home.replies;
    // If the previous internal statement failed, it is still prepared.
    out.close_statement(internal_name);
    out.parse(internal_name, sql).bind(internal_name, internal_name).execute(internal_name);
    out.close_portal(internal_name).close_statement(internal_name);
    for (const auto kind : {expected_kind::close, expected_kind::parse, expected_kind::bind,
                            expected_kind::execute, expected_kind::close, expected_kind::close})
        link.ledger.expect(kind, tag, true);
}

void append_prepared_query(session_home& home, server_link& link, const std::string& name,
                           std::string_view sql, std::uint32_t tag)
{
    using protocol::expected_kind;
    auto& out = home.replies;
    const std::uint64_t content = std::hash<std::string_view>{}(sql);
    if (auto& entry = link.statements[name];
        entry.id != catalog_statement || entry.content != content) {
        out.close_statement(name).parse(name, sql);
        for (const auto kind : {expected_kind::close, expected_kind::parse})
            link.ledger.expect(kind, internal_tag, true);
        entry = {.id = catalog_statement, .content = content};
    }
    out.bind(internal_name, name).execute(internal_name).close_portal(internal_name);
    for (const auto kind : {expected_kind::bind, expected_kind::execute, expected_kind::close})
        link.ledger.expect(kind, tag, true);
}

void append_internal_parse(session_home& home, server_link& link, std::string_view sql)
{
    using protocol::expected_kind;
    home.replies.close_statement(internal_name)
        .parse(internal_name, sql)
        .close_statement(internal_name);
    for (const auto kind : {expected_kind::close, expected_kind::parse, expected_kind::close})
        link.ledger.expect(kind, internal_tag, true);
}

void replay_portal(session_home& home, server_link& link, const prepared_statement& statement,
                   std::string_view arguments)
{
    using protocol::expected_kind;
    std::string bind(1, '\0');
    bind.append(internal_name).append(1, '\0').append(arguments);
    auto& out = home.replies;
    out.close_statement(internal_name)
        .parse(internal_name, statement.text, statement.parameter_types());
    out.head('B', static_cast<std::uint32_t>(sizeof(std::uint32_t) + bind.size()));
    out.raw(std::as_bytes(std::span{bind})).execute({}).close_statement(internal_name);
    for (const auto kind : {expected_kind::close, expected_kind::parse, expected_kind::bind,
                            expected_kind::execute, expected_kind::close})
        link.ledger.expect(kind, replay_tag, true);
    send_buffered(home, link);
}

void fail_lost_commit(session_home& home, server_link& link)
{
    append_internal_statement(home, link, "ROLLBACK", lost_commit_tag);
    append_internal_statement(home, link, "pgtorii: the transaction of this COMMIT was lost",
                              lost_commit_tag);
    send_buffered(home, link);
}

void close_server_statement(session_home& home, server_link& link, const std::string& name)
{
    home.replies.close_statement(name);
    send_buffered(home, link);
    link.note_close_sent(name);
    link.ledger.expect(protocol::expected_kind::close, internal_tag, true);
}

void send_flush(session_home& home, unit_at_work& work, server_link& link)
{
    if (!work.now.take_flush()) return;
    home.replies.flush();
    send_buffered(home, link);
}

void roll_back_on_standby(session_home& home, server_link& link)
{
    link.residue.remove(residue::read_transaction);
    link.transaction_settings = 0;
    send_internal_query(home, link, "ROLLBACK");
}

}  // namespace pgtorii::core
