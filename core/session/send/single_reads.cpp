#include "core/session/send/single_reads.hpp"

#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/send/client_messages.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"

#include <string>
#include <utility>

namespace pgtorii::core {

namespace {

/// What the session has prepared under this name. Null: nothing, or a server would read it anew, or
/// has it by another way.
prepared_ptr known_statement(const session_state& session, std::string_view name)
{
    auto known = session.record.prepared.find(std::string{significant_part(name)});
    const bool is_as_made = known && !known->is_sql && !known->is_cut &&
                            !known->is_read_anew(session.record.settings.search_path_now());
    return is_as_made ? std::move(known) : nullptr;
}

/// Reads the messages one by one: each has its place.
class unit_reader {
public:
    explicit unit_reader(session_state& session) : session_(session) {}

    const prepared_ptr& statement() const { return statement_; }
    bool has_executed() const { return last_ == 'E'; }

    /// False: such a message doesn't belong here.
    bool take(char type, std::span<const std::byte> body)
    {
        const char before = std::exchange(last_, type);
        switch (type) {
        case 'P': return before == 0 && take_parse(body);
        case 'B': return (before == 0 || before == 'P') && take_bind(body);
        case 'D': return before == 'B' && takes_portal(protocol::read_describe(body));
        case 'E': return (before == 'B' || before == 'D') && takes_all(body);
        default: return false;
        }
    }

private:
    bool take_parse(std::span<const std::byte> body)
    {
        const auto parse = protocol::read_parse(body);
        if (!parse || !parse->statement.empty()) return false;
        statement_ = statement_of(session_, *parse);
        return statement_->facts->is_plain_read;
    }

    bool take_bind(std::span<const std::byte> body)
    {
        const auto bind = protocol::read_bind_names(body);
        if (!bind || !bind->portal.empty()) return false;
        if (statement_) return bind->statement.empty();
        statement_ = known_statement(session_, bind->statement);
        return statement_ && statement_->facts && statement_->facts->is_plain_read;
    }

    static bool takes_portal(const result<protocol::named_object>& described)
    {
        return described && described->kind == 'P' && described->name.empty();
    }

    static bool takes_all(std::span<const std::byte> body)
    {
        const auto execute = protocol::read_execute(body);
        return execute && execute->portal.empty() && execute->row_count_max == 0;
    }

    session_state& session_;
    prepared_ptr statement_;
    char last_ = 0;
};

/// False: the unit is another one.
bool read_single_read(session_state& session, std::size_t length)
{
    auto& items = session.work->items;
    const auto bytes = session.client.input.bytes().first(length);
    unit_reader reader{session};
    for (std::size_t at = 0; at < length;) {
        const auto header = *protocol::peek_header(bytes.subspan(at));
        const auto total = header.total();
        const bool is_end = header.type == 'S' && reader.has_executed() && at + total == length;
        const auto body = bytes.subspan(at + protocol::frame_header::size, header.body_size());
        if (!is_end && !reader.take(header.type, body)) return false;
        auto& item = items.emplace_back();
        item.type = header.type;
        item.offset = static_cast<std::uint32_t>(at);
        item.total = static_cast<std::uint32_t>(total);
        item.names_portal = header.type != 'P' && !is_end;
        if (!is_end) item.statement = reader.statement();
        at += total;
    }
    return !items.empty() && items.back().type == 'S';
}

bool is_logged(const config::settings& settings)
{
    return settings.log_statement || settings.log_per_node_statement ||
           settings.notice_per_node_statement;
}

}  // namespace

std::optional<unit_route> route_single_read(session_state& session, const unit& what)
{
    auto& work = *session.work;
    const bool is_whole = what.type == unit::kind::extended && what.is_whole && what.has_end;
    if (!is_whole || session.status() != 'I') return std::nullopt;
    if (!read_single_read(session, what.bytes)) {
        work.items.clear();
        return std::nullopt;
    }
    const auto& statement = *work.items.front().statement;
    work.facts = statement.facts;
    work.way.has_end = true;
    work.way.is_single_read = true;
    return resolve(session, judge(session, statement.facts, statement.text, true));
}

bool send_single_read(session_state& session, server_link& link, std::span<const std::byte> bytes)
{
    using protocol::expected_kind;
    auto& work = *session.work;
    const auto& first = work.items.front();
    const auto& statement = *first.statement;
    const bool makes_it = first.type == 'P';
    const bool is_plain =
        statement.facts.get() == work.way.plain_read && !session.cluster().cache &&
        !is_logged(*session.client.settings) &&
        (makes_it || !lacks_statement(session, link, statement, statement.link_name()));
    if (!is_plain) return false;
    auto& ledger = link.ledger;
    if (makes_it) {
        link.statements[statement.name] = {statement.id, statement.content};
        ledger.expect(expected_kind::parse, work.parses.add(first.statement));
    }
    // An error names the statement as its server knows it, and has to be told by the client's name.
    const bool is_named_anew = is_renamed(first);
    ledger.expect(expected_kind::bind, is_named_anew ? work.bound.add(first.statement) : 0);
    const bool is_described = work.items[work.items.size() - 3].type == 'D';
    if (is_described) {
        const bool tells_shape = session.lease.shares_links() && !statement.name.empty();
        ledger.expect(expected_kind::describe_portal,
                      tells_shape ? work.described.add(first.statement) : 0);
    }
    ledger.expect(expected_kind::execute);
    ledger.expect(expected_kind::sync);
    session.cluster().counters.count(link.node(), statement.facts->first().stats_class);
    note_sent(session, link, statement.facts);
    if (is_named_anew) {
        link.is_corked = true;  // one call for all of it
        write_renamed(session, link, first, bytes.first(first.total));
        bytes = bytes.subspan(first.total);
    }
    link.send(bytes);
    link.is_corked = false;
    (void)link.flush();  // what is wrong with it is found again by pump
    return true;
}

}  // namespace pgtorii::core
