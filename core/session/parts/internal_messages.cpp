#include "core/session/parts/internal_messages.hpp"

#include "core/base/always_assert.hpp"

#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::string_view own_name = "pgtorii: brings a statement";

}  // namespace

void send_built(session_state& session, server_link& link)
{
    auto& built = session.home().replies;
    link.send(built.bytes());
    built.clear();
}

void send_own_query(session_state& session, server_link& link, std::string_view sql)
{
    always_assert(session.home().replies.is_empty());
    session.home().replies.query(sql);
    send_built(session, link);
    link.statements.erase(std::string{});
    link.ledger.expect(protocol::expected_kind::query, own_tag, true);
}

void send_own_sync(session_state& session, server_link& link)
{
    session.home().replies.sync();
    send_built(session, link);
    link.ledger.expect(protocol::expected_kind::sync, own_tag, true);
}

void run_within(session_state& session, server_link& link, std::string_view sql, std::uint32_t tag)
{
    using protocol::expected_kind;
    auto& out = session.home().replies;
    // One that has failed has left it there.
    out.close_statement(own_name);
    out.parse(own_name, sql).bind(own_name, own_name).execute(own_name);
    out.close_portal(own_name).close_statement(own_name);
    for (const auto kind : {expected_kind::close, expected_kind::parse, expected_kind::bind,
                            expected_kind::execute, expected_kind::close, expected_kind::close})
        link.ledger.expect(kind, tag, true);
}

void parse_within(session_state& session, server_link& link, std::string_view sql)
{
    using protocol::expected_kind;
    session.home().replies.close_statement(own_name).parse(own_name, sql).close_statement(own_name);
    for (const auto kind : {expected_kind::close, expected_kind::parse, expected_kind::close})
        link.ledger.expect(kind, own_tag, true);
}

void close_on_link(session_state& session, server_link& link, const std::string& name)
{
    session.home().replies.close_statement(name);
    send_built(session, link);
    link.note_close_sent(name);
    link.ledger.expect(protocol::expected_kind::close, own_tag, true);
}

void ask_for_replies(session_state& session, server_link& link)
{
    if (std::exchange(session.work->now.replies_are_asked_for, true)) return;
    session.home().replies.flush();
    send_built(session, link);
}

void leave_shared_transaction(session_state& session, server_link& link)
{
    link.in_shared_transaction = false;
    link.transaction_settings = 0;
    send_own_query(session, link, "ROLLBACK");
}

}  // namespace pgtorii::core
