#include "core/session/parts/internal_messages.hpp"

#include "core/base/always_assert.hpp"

#include <functional>
#include <utility>

namespace pgtorii::core {

using protocol::expected_kind;

namespace {

constexpr std::string_view internal_name = "pgtorii: internal statement";

}  // namespace

internal_messages& internal_messages::expect(expected_kind kind, std::uint32_t tag)
{
    server_.ledger.expect(kind, tag, consumer_);
    return *this;
}

internal_messages& internal_messages::query(std::string_view sql)
{
    always_assert(out_.is_empty());
    out_.query(sql);
    server_.statements.erase(std::string{});
    return expect(expected_kind::query);
}

internal_messages& internal_messages::parse(std::string_view name, std::string_view sql,
                                            std::span<const std::uint32_t> types, std::uint32_t tag)
{
    has_parse_ = true;
    out_.parse(name, sql, types);
    return expect(expected_kind::parse, tag);
}

internal_messages& internal_messages::bind(std::string_view portal, std::string_view statement)
{
    out_.bind(portal, statement);
    return expect(expected_kind::bind);
}

internal_messages& internal_messages::describe_statement(std::string_view name, std::uint32_t tag)
{
    out_.describe_statement(name);
    return expect(expected_kind::describe_statement, tag);
}

internal_messages& internal_messages::describe_portal(std::string_view name)
{
    out_.describe_portal(name);
    return expect(expected_kind::describe_portal);
}

internal_messages& internal_messages::execute(std::string_view portal, std::uint32_t tag)
{
    out_.execute(portal);
    return expect(expected_kind::execute, tag);
}

internal_messages& internal_messages::close_statement(std::string_view name)
{
    out_.close_statement(name);
    return expect(expected_kind::close);
}

internal_messages& internal_messages::close_portal(std::string_view name)
{
    out_.close_portal(name);
    return expect(expected_kind::close);
}

internal_messages& internal_messages::sync()
{
    // If a Query has left an implicit block open, the server would report that it is idle, but roll
    // the block back later, unless a Parse precedes.
    if (!has_parse_ && consumer_ != consumer::client && server_.status == 'T' &&
        server_.major_version != 0 && keeps_implicit_block(server_))
        only_parse("");
    has_parse_ = false;
    out_.sync();
    return expect(expected_kind::sync);
}

internal_messages& internal_messages::flush()
{
    out_.flush();
    return *this;
}

internal_messages& internal_messages::run(std::string_view sql, std::uint32_t tag)
{
    // If the previous internal statement failed, it is still prepared.
    close_statement(internal_name).parse(internal_name, sql);
    bind(internal_name, internal_name).execute(internal_name, tag);
    return close_portal(internal_name).close_statement(internal_name);
}

internal_messages& internal_messages::run_each(std::span<const std::string> statements)
{
    for (const auto& each : statements) run(each);
    return *this;
}

internal_messages& internal_messages::run_prepared(const std::string& name, std::string_view sql)
{
    const std::uint64_t content = std::hash<std::string_view>{}(sql);
    if (auto& entry = server_.statements[name];
        entry.id != catalog_statement || entry.content != content) {
        close_statement(name).parse(name, sql);
        entry = {.id = catalog_statement, .content = content};
    }
    return bind(internal_name, name).execute(internal_name).close_portal(internal_name);
}

internal_messages& internal_messages::only_parse(std::string_view sql)
{
    return close_statement(internal_name).parse(internal_name, sql).close_statement(internal_name);
}

internal_messages& internal_messages::run_portal(const prepared_statement& statement,
                                                 std::string_view arguments)
{
    std::string body(1, '\0');
    body.append(internal_name).append(1, '\0').append(arguments);
    close_statement(internal_name)
        .parse(internal_name, statement.text, statement.parameter_types());
    out_.head('B', static_cast<std::uint32_t>(sizeof(std::uint32_t) + body.size()));
    out_.raw(std::as_bytes(std::span{body}));
    return expect(expected_kind::bind).execute({}).close_statement(internal_name);
}

internal_messages& internal_messages::drop_statement(const std::string& name)
{
    close_statement(name);
    server_.note_close_sent(name);
    return *this;
}

void internal_messages::send()
{
    server_.send(out_.bytes());
    out_.clear();
}

void internal_messages::queue()
{
    server_.output.append(out_.bytes());
    out_.clear();
}

void send_buffered(worker_context& worker, server_connection& server)
{
    internal_messages{worker, server}.send();
}

void send_flush(worker_context& worker, session_work& work, server_connection& server)
{
    if (work.progress.take_flush()) internal_messages{worker, server}.flush().send();
}

void roll_back_on_standby(worker_context& worker, server_connection& server)
{
    server.residue.remove(residue::read_transaction);
    server.transaction_settings = 0;
    send_internal_query(worker, server, "ROLLBACK");
}

}  // namespace pgtorii::core
