#include "core/session/route/batches.hpp"

#include "core/session/analyze/request_outline.hpp"
#include "core/settings/setting_kinds.hpp"
#include "protocol/byte_reader.hpp"
#include "routing/sql/builtin_names.hpp"

#include <algorithm>
#include <array>
#include <optional>

namespace pgtorii::core {

namespace {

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
    constexpr std::array sync{std::byte{'S'}, std::byte{0}, std::byte{0}, std::byte{0},
                              std::byte{4}};
    // The Sync does the work of a Flush, which alone would tie the next part to the primary.
    const auto next = protocol::whole_message(client.unread().subspan(*length));
    if (next && next->type == 'H' && next->body.empty())
        std::ranges::copy(sync, client.input.bytes().subspan(*length).begin());
    else
        client.input.insert(*length, sync);
    session.stream.note_inserted_sync();
    framing = {.type = request_framing::kind::extended, .bytes = *length + sync.size()};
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
