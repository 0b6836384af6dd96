#include "core/session/local/local.hpp"

#include "core/cache/cache_key.hpp"
#include "core/cache/query_cache.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using routing::cache_refusal;
using routing::statement_kind;

namespace {

/// Returns the read of an extended request, or nullopt unless the request runs exactly one
/// statement without a row limit.
std::optional<cacheable_read> read_of_extended_request(const client& client,
                                                       const session_work& work)
{
    cacheable_read found;
    found.wants_description = false;
    int execute_count = 0;
    const prepared_statement* parsed = nullptr;
    const prepared_statement* described = nullptr;
    for (const auto& item : work.request.items) {
        const bool is_plain = !item.is_broken && !item.extra().conflict && !item.is_lost_portal;
        if (!is_plain) return std::nullopt;
        found.has_named_portal |= item.names_portal && item.name_bytes > 0;
        switch (item.type) {
        case 'P':
            // Any further Parse must go to a server, because its text may be invalid.
            if (parsed || found.statement) return std::nullopt;
            parsed = item.statement.get();
            found.needs_types =
                needs_internal_describe(item, client.unread().subspan(item.offset + item.total));
            break;
        case 'S': break;
        case 'B': {
            if (found.statement || !item.statement || item.statement->is_sql) return std::nullopt;
            if (parsed && parsed != item.statement.get()) return std::nullopt;
            found.statement = item.statement.get();
            const auto input = client.unread().subspan(item.offset, item.total);
            const std::string_view message{reinterpret_cast<const char*>(input.data()),
                                           input.size()};
            const auto portal_end = message.find('\0', protocol::frame_header::size);
            const auto names_end = message.find('\0', portal_end + 1);
            found.arguments = message.substr(names_end + 1);
            break;
        }
        case 'D':
            if (described || !item.statement || (item.names_portal && !found.statement))
                return std::nullopt;
            described = item.statement.get();
            found.describes_statement = !item.names_portal;
            found.wants_description = true;
            break;
        case 'E':
            // An Execute of another portal may have to fail.
            if (!found.statement || item.statement.get() != found.statement) return std::nullopt;
            if (item.max_rows != 0 || ++execute_count > 1) return std::nullopt;
            break;
        default: return std::nullopt;
        }
    }
    if (!found.statement || execute_count != 1 || !found.statement->facts) return std::nullopt;
    if ((described && described != found.statement) || work.request.items.back().type != 'S')
        return std::nullopt;
    found.is_parsed_now = parsed != nullptr;
    found.facts = &found.statement->facts;
    found.sql = found.statement->text;
    return found;
}

/// Returns the only statement of a complete request, or nullopt.
std::optional<cacheable_read> read_of(const client& client, const session_work& work,
                                      const request_framing& framing)
{
    if (!framing.is_whole || !framing.has_end) return std::nullopt;
    if (framing.type == request_framing::kind::extended)
        return read_of_extended_request(client, work);
    if (framing.type != request_framing::kind::query) return std::nullopt;
    return cacheable_read{.facts = &work.request.facts, .sql = *whole_query_text(client.unread())};
}

/// Returns true if the transaction is known to be READ COMMITTED.
bool is_read_committed(session_record& record, const checkout& checkout)
{
    const auto known = record.tracker.traits();
    const auto level = known.transaction_isolation != routing::isolation::unspecified
                           ? known.transaction_isolation
                           : known.default_isolation;
    if (level != routing::isolation::unspecified)
        return level == routing::isolation::read_committed;
    const auto& settings = record.settings.link_settings();
    const bool has_own_default = settings && std::ranges::any_of(*settings, [](const auto& each) {
                                     return each.name == "default_transaction_isolation";
                                 });
    if (has_own_default) return false;
    return !checkout.connections.empty() &&
           std::ranges::all_of(checkout.connections, [&](const auto& server) {
               const bool is_used =
                   server->status != 'I' || server->ledger.awaits_sync() ||
                   (known.in_transaction && server->node() == checkout.main_node());
               return !is_used || server->defaults_to_read_committed;
           });
}

/// Returns the part of a cached description that answers the client's Describe.
std::string_view description_for(const cacheable_read& read, const cached_result& cached)
{
    std::string_view messages = cached.description;
    const auto first = protocol::whole_message(std::as_bytes(std::span{messages}));
    if (first && first->type == 't' && !read.describes_statement)
        messages.remove_prefix(first->whole.size());
    return messages;
}

/// Records the types of a cached description, as if they had come from a server.
void note_cached_types(const client& client, const checkout& checkout, const cacheable_read& read,
                       std::string_view description)
{
    const auto& statement = *read.statement;
    auto rest = std::as_bytes(std::span{description});
    while (const auto message = protocol::whole_message(rest)) {
        if (message->type == 't') learn_parameter_types(client, statement, message->body);
        if (message->type == 'T' && read.wants_description && !statement.name.empty() &&
            checkout.shares_connections())
            statement.shape = protocol::shape_of_row(message->body);
        rest = rest.subspan(message->whole.size());
    }
}

/// Leaves the portals as a server would have them after the read.
void update_portals(session_state& session, const cacheable_read& read)
{
    auto& work = session.work();
    work.portals.rewind();  // no server gets the Bind
    if (session.transaction.status() == 'I') return work.portals.close_all();
    session.transaction.note_read_elsewhere();  // SET TRANSACTION must fail from now on
    work.reads.before_read(session.cluster().view->loss_count);
    work.reads.note_result();
    if (session.client.settings->load_balance_driver_transactions)
        note_tables(session, *read.facts, false);
    if (!read.statement) return;
    work.portals.open_cached(work.request.find('B')->statement, read.arguments,
                             session.checkout.main_node());
}

/// Appends the replies that a server would have sent.
void add_answer(worker_context& worker, session_record& record, const session_work& work,
                const cacheable_read& read, const cached_result& cached)
{
    auto& out = worker.replies;
    const auto add = [&out](std::string_view messages) {
        out.raw(std::as_bytes(std::span{messages}));
    };
    if (!read.statement) {
        add(cached.description);
        add(cached.rows);
        return;
    }
    for (const auto& item : work.request.items) {
        switch (item.type) {
        case 'P':
            out.parse_complete();
            record.prepared.add(item.statement);
            break;
        case 'B':
            out.bind_complete();
            record.prepared.note_reading(item.statement);
            break;
        case 'D': add(description_for(read, cached)); break;
        case 'E': add(cached.rows); break;
        default: break;
        }
    }
}

}  // namespace

std::optional<cacheable_read> cacheable_read_of(const client& client, const session_work& work,
                                                const request_framing& framing)
{
    auto read = read_of(client, work, framing);
    const bool is_read = read && *read->facts && !(*read->facts)->is_multi() &&
                         (*read->facts)->first().kind == statement_kind::select;
    return is_read ? read : std::nullopt;
}

cache_refusal check_session_cacheable(session_state& session, const cacheable_read& read)
{
    auto& record = session.record;
    if (const auto& transaction = session.transaction; transaction.is_open()) {
        // A named portal would have to stay open on a server.
        if (read.has_named_portal && transaction.status() != 'I') return cache_refusal::partial;
        // A cached result takes no table lock, which a read-write transaction may rely on.
        if (!session.client.settings->load_balance_read_write_transactions &&
            transaction.status() != 'I' && !record.tracker.is_read_only())
            return cache_refusal::in_transaction;
        const bool is_free = transaction.status() != 'E' && !session.writes.may_exist() &&
                             !record.tracker.traits().transaction_written;
        if (!is_free || may_conflict(session) || !is_read_committed(record, session.checkout))
            return cache_refusal::in_transaction;
    }
    if (record.tracker.is_pinned() || session.pinning.has_state() ||
        !record.settings.is_certain() || record.settings.has_uncommitted() ||
        session.effects.catalog.has_ddl() || session.effects.facts_may_be_stale() ||
        has_unknown_state(session.checkout, session.effects))
        return cache_refusal::session_state;
    if (!is_catalog_confirmed(session) && !routing::has_no_catalog_names(**read.facts))
        return cache_refusal::catalog_unknown;
    if (!read.statement) return cache_refusal::none;
    // The statement's literals were parsed under the settings at the time of its Parse.
    const auto& at_parse = read.statement->text_settings;
    const auto& current = record.settings.text_settings_now();
    const bool are_equal = at_parse == current || (at_parse && current && *at_parse == *current);
    return are_equal && !read.statement->may_be_misread ? cache_refusal::none
                                                        : cache_refusal::session_state;
}

std::string_view cache_key_of(session_state& session, const cacheable_read& read)
{
    const auto& client = session.client;
    auto& record = session.record;
    const auto& pool = *client.pool;
    cache_key key{client.worker.cache_key, pool.database, pool.user, read.sql};
    key.add(pool.key);
    // The key includes the catalog version of the read's objects. A read that is cached by force
    // may also depend on objects that it does not name.
    const auto* const catalog = facts_of(session, *read.facts);
    if (!catalog) return "";
    key.add(catalog->version);
    if (catalog->may_answer_otherwise && !client.cluster().cache->shared)
        key.add(client.catalog().generation.load());
    record.add_to(key);
    // The record lacks a value that comes from the server's or the role's defaults.
    if (!client.text_rules.standard_conforming_strings) key.add("nonstandard strings");
    if (read.statement) {
        key.add(read.describes_statement ? "described" : "extended").add(read.arguments);
        if (read.needs_types) key.add("with types");
        const auto& inferred = read.statement->inferred;
        for (const auto type : read.statement->declared_types) key.add(std::uint64_t{type});
        if (!read.is_parsed_now && inferred.are_known()) {
            key.add(inferred.are_required() ? "required" : "inferred");
            for (const auto type : inferred.oids()) key.add(std::uint64_t{type});
        }
    }
    // If a connection's settings are unknown, version zero forces a miss: no result is stored under
    // it.
    const bool is_known = std::ranges::all_of(session.checkout.connections, [](const auto& server) {
        return server->cache_version != 0;
    });
    return key.add(is_known ? pool.cache_version.load() : 0).text();
}

void add_parameter_types(const session_work& work, cached_result& result)
{
    if (work.request.items.empty() || result.description.starts_with('t')) return;
    const auto& first = work.request.items.front();
    if (first.type != 'P' || !first.statement || !first.statement->inferred.are_known()) return;
    protocol::message_buffer message;
    message.parameter_description(first.statement->inferred.oids());
    result.description.insert(0, protocol::as_text(message.bytes()));
}

bool build_cached_reply(session_state& session, const cacheable_read& read,
                        const cached_result& cached)
{
    if (read.wants_description && description_for(read, cached).empty()) return false;
    if (read.needs_types && !cached.description.starts_with('t')) return false;
    auto& worker = session.worker();
    add_answer(worker, session.record, session.work(), read, cached);
    // Count the hit before the client can query the statistics.
    session.cluster().cache->count_hit(worker.loop.index());
    record_without_server(session.client, session.record, session.work(), read.sql,
                          execution_kind::cache, rows_in(cached.rows));
    if (!read.statement) drop_unnamed_objects(session.record, session.work());
    if (read.statement && (read.wants_description || read.needs_types))
        note_cached_types(session.client, session.checkout, read, cached.description);
    update_portals(session, read);
    if (!session.transaction.is_in_request()) add_ready(session);
    return true;
}

void send_cached_reply(session_state& session, const request_framing& framing,
                       const cacheable_read& read)
{
    auto& client = session.client;
    // A Query was logged when it arrived.
    if (read.statement && client.settings->log_statement) client.log_statement(read.sql);
    client.send_replies();
    if (client.settings->log_per_node_statement)
        client.log_requested(
            fmt::format("query result fetched from cache. statement: {}", read.sql));
    client.input.consume(session.transaction.is_in_request()
                             ? session.work().request.items.back().offset
                             : framing.bytes);
}

}  // namespace pgtorii::core
