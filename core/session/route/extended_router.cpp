#include "core/session/route/route.hpp"

#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/read/read.hpp"
#include "core/settings/setting_kinds.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "routing/sql/builtin_names.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

// Chooses the node for each segment of an extended request: a run of messages that one node can
// serve.

namespace pgtorii::core {

using routing::reason;
using routing::target;

namespace {

/// Returns true if a part of the current request has already been sent to the primary.
bool has_begun_on_main(const transaction& transaction, const checkout& checkout)
{
    if (!transaction.is_in_request()) return false;
    const auto* const primary = checkout.main_connection();
    return primary && primary->ledger.awaits_sync();
}

place destination_of_statement(session_state& session, const prepared_ptr& statement)
{
    auto& work = session.work();
    if (!statement || !statement->facts) {
        return {.what = place::kind::main, .why = {target::primary, reason::unparsed}};
    }
    if (statement == work.judged) return work.judged_place;
    if (const int node = node_of_cursor(session.checkout, work, *statement->facts);
        node >= 0 && !is_still_failed(session.transaction, work)) {
        return {.what = place::kind::at_node,
                .node = node,
                .why = {target::primary, reason::portal_place}};
    }
    work.request.facts = statement->facts;
    const auto facts = facts_run_by(*statement);
    auto why = facts ? decide_route(session, facts, statement->text, true)
                     : routing::decision{target::primary, reason::prepared_unknown};
    work.judged = statement;
    work.judged_place = {.what = why.target == target::balanced ? place::kind::balanced
                                                                : place::kind::main,
                         .why = why};
    return work.judged_place;
}

place destination_of_bind(session_state& session, const request_message& bind, bool has_end)
{
    const auto found = destination_of_statement(session, bind.statement);
    const bool is_alone =
        !session.work().request.is_pipeline && session.transaction.status() == 'I';
    if (is_alone || found.what != place::kind::balanced) return found;
    const auto why = bind_route_reason(session, bind, has_end);
    if (why == reason::read_balanced) return found;
    return {.what = place::kind::main, .why = {target::primary, why}};
}

/// Returns true for what a failed transaction accepts: Close, and the Bind of a statement that ends
/// the failure.
bool is_allowed_after_failure(const request_message& item)
{
    return item.type == 'C' ||
           (item.type == 'B' && item.facts() && ends_failed_state(item.facts()->first()));
}

/// Returns where one message of a request must be served.
place destination_of(session_state& session, const request_message& item, bool has_end)
{
    const place main{.what = place::kind::main, .why = {target::primary, reason::statement_kind}};
    if (item.is_broken) return main;
    switch (item.type) {
    case 'H': return {};
    case 'S':
        // The Sync goes to the node that has the request's writes or its failed transaction.
        if (session.transaction.status() == 'E') return main;
        return has_begun_on_main(session.transaction, session.checkout) ? main : place{};
    case 'P':
        // A server that has the existing statement must reject the duplicate name. Use the primary,
        // since that statement may be a write.
        return item.extra().conflict ? main : destination_of_statement(session, item.statement);
    case 'F': return main;
    default: break;
    }
    if (!item.names_portal) {
        if (item.type == 'C') return {};
        return destination_of_statement(session, item.statement);
    }
    const auto* const opened = session.work().portals.find(item.name);
    // The server that has the portal must reject a duplicate name.
    const bool is_taken = opened && !item.name.empty() && opened->node != portal::unplaced;
    if (item.type == 'B' && !is_taken) return destination_of_bind(session, item, has_end);
    if (!opened) return main;
    if (opened->node == portal::unplaced) return {};
    if (is_still_failed(session.transaction, session.work()) && !is_allowed_after_failure(item)) {
        const auto* const owner = session.checkout.connection_to(opened->node);
        if (owner && owner->status == 'T') {
            session.work().refuses_portal = true;
            return main;
        }
    }
    return {.what = place::kind::at_node,
            .node = opened->node,
            .why = {target::primary, reason::portal_place}};
}

int execute_count(const client& client, const request_framing& framing)
{
    const auto bytes = client.input.bytes();
    int count = 0;
    for (std::size_t at = 0; at < framing.bytes;) {
        const auto header = *protocol::peek_header(bytes.subspan(at));
        count += header.type == 'E' ? 1 : 0;
        at += header.total();
    }
    return count;
}

/// Returns false if the message cannot go to the same node as the earlier ones.
bool add_to_segment(session_state& session, place& destination, request_message& item, bool has_end)
{
    auto required = destination_of(session, item, has_end);
    // A node ID that happens to be the primary's is treated as the primary.
    if (required.what == place::kind::at_node && required.node == session.checkout.main_node())
        required.what = place::kind::main;
    if (item.type == 'B') item.reason = required.why.reason;
    return destination.narrow(required);
}

/// Decodes messages up to the first one that needs another server, or depends on the result of an
/// earlier message. Sets `has_work` if any message needs a server.
place read_segment(session_state& session, request_framing& framing, bool& has_work)
{
    place destination;
    bool has_changed_state = false;
    auto& items = session.work().request.items;
    const auto bytes = session.client.input.bytes();
    for (std::size_t at = 0; at < framing.bytes;) {
        const auto header = *protocol::peek_header(bytes.subspan(at));
        bool starts_next_segment = has_changed_state && depends_on_session_state(header.type);
        if (!starts_next_segment) {
            auto& item = items.emplace_back();
            decode_message(session, header, at, item);
            if (is_for_command(session.work(), item)) [[unlikely]] {
                // Drivers put the Close of old statements in front of any request.
                session.work().request.is_command =
                    at == 0 || (!has_work && !session.transaction.is_open());
                if (session.work().request.is_command) break;
                starts_next_segment = true;
            } else {
                starts_next_segment = !add_to_segment(session, destination, item, framing.has_end);
            }
            if (starts_next_segment) items.pop_back();
        }
        if (starts_next_segment) {
            framing.bytes = at;
            framing.is_whole = true;
            framing.has_end = false;
            break;
        }
        at += header.total();
        const auto& item = items.back();
        if ((item.type != 'S' && item.type != 'C') || item.is_broken) has_work = true;
        save_statement_name(session.work(), item);
        apply_message(session.work(), item);
        has_changed_state |= changes_session_state(session.record, item);
    }
    return destination;
}

/// Gives each Execute that goes to the primary the routing reason of its Bind, for the statistics.
/// A read that could be balanced follows the other statements of its request.
void assign_execute_reasons(const client& client, session_work& work, bool is_first)
{
    const auto* const first = work.request.find('E');
    const bool follows_begin = first && first->is(routing::statement_kind::begin);
    const auto shared = follows_begin && !client.settings->load_balance_driver_transactions
                            ? reason::transaction_batched
                            : reason::multi_statement;
    const bool has_others =
        (!is_first && work.progress.has_executed) || work.request.count('E') > 1;
    const request_message* bind = nullptr;
    for (auto& item : work.request.items) {
        if (item.type == 'B') bind = &item;
        if (item.type != 'E' || !bind || bind->portal_hash != item.portal_hash) continue;
        const bool follows = has_others && bind->reason == reason::read_balanced;
        item.reason = follows ? shared : bind->reason;
    }
}

enum class batch_role : std::uint8_t { prelude, read, other };

/// The server reports these settings at a Sync, so an inserted one would show values that are
/// undone before the client's own. Drivers refuse some.
bool is_reported_setting(std::string_view name)
{
    return affects_parsing(name) || name == "application_name";
}

batch_role role_in_batch(const request_outline::entry& entry)
{
    using enum routing::statement_kind;
    if (!entry.facts) return entry.long_text.empty() ? batch_role::other : batch_role::read;
    if (entry.facts->is_multi()) return batch_role::other;
    const auto& statement = entry.facts->first();
    if (statement.kind == begin || statement.kind == set_transaction ||
        routing::is_savepoint_command(statement) ||
        (statement.kind == set && !is_reported_setting(statement.name)) ||
        routing::is_set_by_select(statement) || entry.facts->if_assigned)
        return batch_role::prelude;
    const bool is_read =
        statement.destination == routing::destination::balanced || statement.kind == execute;
    return is_read ? batch_role::read : batch_role::other;
}

/// Returns false for the usual request, whose only Execute is followed by its Sync.
bool continues_after_execute(std::span<const std::byte> messages)
{
    while (const auto message = protocol::whole_message(messages)) {
        messages = messages.subspan(message->whole.size());
        if (message->type == 'S') return false;
        if (message->type != 'E') continue;
        const auto next = protocol::peek_header(messages);
        return !next || next->type != 'S';
    }
    return false;
}

/// Returns true if reads may go to a standby once the request's first statement has run.
bool may_read_after(session_state& session, const request_outline::entry& first)
{
    const auto& rules = *session.client.rules();
    const auto traits = session.record.tracker.traits();
    if (session.transaction.status() == 'T') {
        // SET TRANSACTION may still make the transaction READ ONLY.
        const bool sets_modes =
            first.facts && first.facts->first().kind == routing::statement_kind::set_transaction;
        return sets_modes || routing::may_share_transaction(traits, rules);
    }
    if (session.transaction.status() != 'I' || !first.facts || traits.session_pinned) return false;
    const auto& begin = first.facts->first();
    const auto level = begin.begin_isolation == routing::isolation::unspecified
                           ? traits.default_isolation
                           : begin.begin_isolation;
    return begin.kind == routing::statement_kind::begin &&
           level != routing::isolation::serializable &&
           (level != routing::isolation::repeatable_read || rules.balances_repeatable_read());
}

/// Returns the length of the part that is to be served by itself, or nullopt.
std::optional<std::size_t> find_split(session_state& session)
{
    request_outline outline{session.client, session.record, session.client.unread()};
    const auto first = outline.next_executed();
    const auto role = first ? role_in_batch(*first) : batch_role::other;
    if (role == batch_role::other || !may_read_after(session, *first)) return std::nullopt;
    auto length = outline.offset();
    while (const auto entry = outline.next_executed()) {
        const auto next = role_in_batch(*entry);
        if (next != role)
            return role == batch_role::read || next == batch_role::read ? std::optional{length}
                                                                        : std::nullopt;
        if (role == batch_role::read) length = outline.offset();
    }
    // A read may still come after a prelude, and anything may have begun after a read.
    const bool has_more = outline.offset() > length + protocol::frame_header::size;
    return !outline.has_ended() && (role == batch_role::prelude || has_more) ? std::optional{length}
                                                                             : std::nullopt;
}

bool binds_described_statement(const session_record& record, std::span<const std::byte> messages)
{
    while (const auto message = protocol::whole_message(messages)) {
        messages = messages.subspan(message->whole.size());
        if (message->type != 'B' || message->body.empty()) continue;
        auto names = protocol::as_text(message->body);
        names.remove_prefix(std::min(names.find('\0'), names.size() - 1) + 1);
        const auto statement = record.prepared.find(std::string{names.substr(0, names.find('\0'))});
        if (statement && statement->shape != 0) return true;
    }
    return false;
}

/// The result type of a prepared statement may be verified before its request, which takes the
/// transaction's snapshot. Returns the length of the part that must run before that, or nullopt.
std::optional<std::size_t> find_split_before_snapshot(session_state& session,
                                                      const request_framing& framing)
{
    using enum routing::statement_kind;
    if (session.transaction.status() != 'T') return std::nullopt;
    const auto messages = session.client.unread().first(framing.bytes);
    request_outline outline{session.client, session.record, messages};
    std::optional<std::size_t> length;
    while (const auto entry = outline.next_executed()) {
        if (!entry->facts || entry->facts->is_multi()) break;
        const auto& statement = entry->facts->first();
        if (must_precede_snapshot(statement))
            length = outline.offset();
        else if (role_in_batch(*entry) != batch_role::prelude || statement.kind == select)
            break;
    }
    return length && binds_described_statement(session.record, messages.subspan(*length))
               ? length
               : std::nullopt;
}

}  // namespace

request_route route_extended(session_state& session, request_framing& framing)
{
    auto& work = session.work();
    const bool is_first = !session.transaction.is_in_request();
    work.request.is_pipeline =
        !is_first || !framing.has_end || execute_count(session.client, framing) > 1;
    work.refuses_portal &= !is_first;
    work.names.begin_segment();
    bool has_work = !framing.is_whole || framing.type == request_framing::kind::function_call;
    auto where = read_segment(session, framing, has_work);
    if (work.request.is_command) [[unlikely]] {
        // The messages are decoded again as they are answered.
        work.portals.rewind();
        work.names.rewind();
        return {.node = -1, .choice = {target::local, reason::local_command}};
    }
    // Outside a transaction, a Sync or the Close of a statement needs no server.
    if (is_first && !has_work && framing.has_end &&
        (session.transaction.status() == 'I' || !session.checkout.main_connection())) {
        return {.node = -1, .choice = {target::local, reason::local_command}};
    }
    const bool runs_code = work.request.has_message(
        [](const request_message& item) { return item.facts() && item.facts()->runs_hidden_code; });
    if (is_first && runs_code) require_sql_prepared_statements(session.record, work);
    // An oversized message, or one outside the extended protocol, is routed separately, after these
    // messages.
    if (framing.bytes > 0) framing.is_whole = true;
    work.request.has_end = is_first && framing.has_end;
    request_route route;
    if (!framing.is_whole) {
        const bool is_query = protocol::as_text(session.client.unread()).starts_with('Q');
        where.why.reason = is_query ? reason::multi_statement : reason::unparsed;
    }
    if (!framing.is_whole || has_begun_on_main(session.transaction, session.checkout))
        where.what = std::max(where.what, place::kind::main);
    for (auto at = work.request.items.rbegin(); at != work.request.items.rend() && at->type != 'E';
         ++at)
        at->is_after_executes = true;
    if (where.what == place::kind::main) assign_execute_reasons(session.client, work, is_first);
    if (where.what == place::kind::at_node) {
        route = {.node = where.node, .choice = where.why};
    } else if (where.what == place::kind::anywhere && !is_first) {
        route = {.node = work.progress.node(), .choice = where.why};
    } else {
        if (where.what != place::kind::balanced) where.why.target = target::primary;
        route = resolve(session, where.why);
    }
    if (must_wait(session, route)) {
        // The messages are decoded again after the wait, so undo their changes.
        work.portals.rewind();
        work.names.rewind();
    }
    return route;
}

void split_batch(session_state& session, request_framing& framing)
{
    auto& client = session.client;
    const bool is_close = is_close_before_query(client.unread(), framing);
    if ((!is_close && !continues_after_execute(client.unread().first(framing.bytes))) ||
        session.stream.has_inserted_sync())
        return;
    std::optional<std::size_t> length;
    if ((client.settings->load_balance_driver_transactions ||
         session.record.tracker.has_standby_snapshot()) &&
        client.balances_reads())
        length = is_close ? std::optional{framing.bytes} : find_split(session);
    if (!length) length = find_split_before_snapshot(session, framing);
    if (!length || *length > framing.bytes) return;
    framing = {.type = request_framing::kind::extended, .bytes = insert_sync(session, *length)};
}

bool may_await_sync(const session_state& session)
{
    const auto& client = session.client;
    if (!client.settings->load_balance_driver_transactions) return false;
    request_outline outline{client, session.record, client.unread()};
    while (const auto entry = outline.next()) {
        if (role_in_batch(*entry) == batch_role::other) return false;
    }
    return true;
}

}  // namespace pgtorii::core
