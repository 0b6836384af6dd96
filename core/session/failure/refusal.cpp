#include "core/session/failure/refusal.hpp"

#include "core/base/ascii.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/replies/forwarding.hpp"
#include "protocol/message.hpp"
#include "routing/sql/statement_scan.hpp"

#include <algorithm>
#include <optional>
#include <unordered_set>

namespace pgtorii::core {

namespace {

/// Returns true if later statements cannot depend on this one, except through the rows of tables.
bool concerns_only_rows(const routing::statement_facts& statement)
{
    using enum routing::statement_kind;
    if (statement.destination == routing::destination::local) return true;
    if (changes_session(statement) || statement.changes_schema || statement.kind == prepare)
        return false;
    switch (statement.kind) {
    case empty:
    case select:
    case show:
    case explain:
    case explain_route:
    case copy_to:
    case maintenance:
    case notify: return true;
    default: return routing::writes_rows(statement);
    }
}

/// Judges a text that has not been analyzed.
bool is_data_statement(std::string_view sql)
{
    routing::statement_scan scan;
    scan.read(sql);
    const auto& word = scan.first_word();
    return !word.empty() && scan.is_single() && scan.has_only_data_statements() &&
           !equals_ignoring_case(word, "begin") && !equals_ignoring_case(word, "start");
}

/// Follows the transaction blocks of a request, and notes what the session would miss without it.
class refused_work {
public:
    explicit refused_work(session_state& session) : session_(session) {}

    void add(const request_outline::entry& entry)
    {
        if (!entry.facts) {
            is_needed_ |= !is_data_statement(entry.long_text);
        } else if (!entry.is_executed) {
            if (!concerns_only_rows(entry.facts->first())) only_prepared_.insert(entry.facts);
        } else {
            only_prepared_.erase(entry.facts);
            is_needed_ |= sets_state_by_code(entry.facts);
            for (const auto& each : entry.facts->statements) add_statement(each);
        }
    }

    /// Returns the modes of the block that the request leaves open, or nullopt. Without a commit,
    /// the session misses nothing of that block.
    std::optional<routing::transaction_modes> open_block() const
    {
        return has_needed_commit_ ? std::nullopt : begin_;
    }
    /// A driver does not run a statement that it has failed to prepare or bind.
    bool is_needed() const { return is_needed_ || has_needed_commit_ || !only_prepared_.empty(); }

private:
    bool sets_state_by_code(const routing::query_facts_ptr& text) const
    {
        const auto* const known = text->runs_hidden_code ? facts_of(session_, text) : nullptr;
        return known && known->sets_state;
    }

    void add_statement(const routing::statement_facts& statement)
    {
        using enum routing::statement_kind;
        if (statement.kind == begin) {
            if (!begin_) begin_.emplace().change(statement);
        } else if (begin_ && routing::begins_or_ends(statement)) {
            has_needed_commit_ |= is_needed_;
            if (!statement.chain) begin_.reset();
        } else if (statement.kind == execute) {
            const auto prepared = session_.record.prepared.find(statement.name);
            const auto content =
                prepared && prepared->facts ? routing::content_of(prepared->facts) : nullptr;
            is_needed_ |= content && !concerns_only_rows(content->first());
        } else {
            is_needed_ |= !concerns_only_rows(statement) && !(begin_ && ends_with_block(statement));
        }
    }

    static bool ends_with_block(const routing::statement_facts& statement)
    {
        using enum routing::statement_kind;
        const auto kind = statement.kind;
        return !changes_session(statement) &&
               (kind == set || kind == set_transaction || kind == set_constraints || kind == lock ||
                kind == savepoint || kind == release_savepoint || kind == rollback_to_savepoint);
    }

    session_state& session_;
    std::optional<routing::transaction_modes> begin_;
    std::unordered_set<routing::query_facts_ptr> only_prepared_;
    bool is_needed_ = false;
    bool has_needed_commit_ = false;
};

/// Acknowledges a request that consists of BEGIN. Returns false for any other request.
bool acknowledge_begin(session_state& session, const request_framing& framing,
                       std::span<const std::byte> messages)
{
    const auto statement = sole_statement_of(messages, session.work(), framing);
    if (!statement || statement->facts->first().kind != routing::statement_kind::begin ||
        !is_certain_to_succeed(*statement))
        return false;
    add_completion(session, tag_of_begin(*statement));
    session.client.send_replies();
    return true;
}

const protocol::pg_error shutting_down{
    .sqlstate = "57P01", .message = "terminating connection due to administrator command"};

/// The shutdown error during a possible commit. 57P01 would suggest that the client can safely
/// repeat its transaction.
const protocol::pg_error shutting_down_in_doubt{
    .sqlstate = "08007",
    .message = "terminating connection due to administrator command",
    .detail = "The statement may have been committed, or may still commit."};

/// After pg_terminate_backend(), PostgreSQL always sends 57P01. resolve_commits still promises
/// 08007 for an unknown outcome.
bool is_terminated_by_sql(const session_work& work)
{
    return work.is_terminated_by_sql && !work.commit.is_enabled();
}

}  // namespace

bool changes_session(const routing::statement_facts& statement)
{
    using enum routing::setting_change;
    return (statement.change != none && statement.change != set_local) ||
           statement.calls_set_config || statement.takes_advisory_lock || statement.creates_temp;
}

void end_for_refused_query(session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    if (framing.type != request_framing::kind::extended || !client.has_refusal()) return;
    auto rest = skip_closes(client.unread());
    if (session.stream.has_inserted_sync() && !rest.empty() && rest.front() == std::byte{'S'})
        rest = rest.subspan(protocol::frame_header::size);
    if (rest.empty() || rest.front() != std::byte{'Q'}) return;
    client.end_session(client.take_refusal());
}

bool answer_refusal(session_state& session, const request_framing& framing,
                    std::span<const std::byte> messages)
{
    auto& client = session.client;
    refused_work work{session};
    request_outline outline{client, session.record, messages};
    while (const auto entry = outline.next()) work.add(*entry);

    const auto block = work.open_block();
    const bool may_begin = framing.is_whole && client.mode != config::pool_mode::statement;
    if (block && may_begin) {
        // Drivers do not expect BEGIN to fail, so the next statement gets the error.
        const bool is_acknowledged =
            client.has_refusal() && acknowledge_begin(session, framing, messages);
        if (!is_acknowledged) client.send_refusal();
        session.record.tracker.begin_failed(*block);
        session.transaction.begin_failed(!is_acknowledged);
        session.writes.forget();
        return true;
    }
    // Without a refusal, the client has received an error that a server would have raised too.
    const bool ends = client.has_refusal() && (block || work.is_needed() || !framing.is_whole);
    if (ends) client.end_session(client.take_refusal());
    client.send_refusal();
    return !ends;
}

void skip_request(session_state& session, const request_framing& framing)
{
    auto& work = session.work();
    auto& client = session.client;
    // Close cannot fail on a server, so the client takes the error for that of the Query behind it.
    const bool has_query = framing.type == request_framing::kind::query ||
                           is_close_before_query(client.input.bytes(), framing);
    const auto closes = framing.type == request_framing::kind::query ? 0 : framing.bytes;
    const auto total =
        has_query ? closes + protocol::peek_header(client.input.bytes().subspan(closes))->total()
                  : framing.bytes;
    if (!client.last_sqlstate().empty()) record_refusal(client, session.record);
    // As on a server, the unnamed statement does not survive a Query or a Parse that has failed.
    const bool replaces_statement =
        has_query || work.request.has_message([](const request_message& item) {
            return item.type == 'P' && item.name_bytes == 0;
        });
    if (replaces_statement && !client.last_sqlstate().empty())
        session.record.prepared.remove(std::string{});
    work.portals.close({});
    client.input.consume(framing.bytes);
    // After an error a function call, too, is dropped up to the Sync.
    const bool ends_by_call = framing.type == request_framing::kind::extended &&
                              !work.request.items.empty() && work.request.items.back().type == 'F';
    if (!has_query && (!framing.has_end || ends_by_call)) {
        session.stream.drop_until_sync();
        return;
    }
    session.stream.drop(total - framing.bytes);
    send_ready(session);
}

void end_request_elsewhere(session_state& session, const server_connection* at)
{
    for (const auto& each : session.checkout.connections) {
        if (each.get() == at || !each->ledger.awaits_sync()) continue;
        internal_messages out{session.worker(), *each};
        if (session.work().progress.has_failed() && !each->ledger.is_skipping()) {
            if (at && each.get() == session.checkout.main_connection() &&
                session.transaction.status() == 'I')
                session.work().progress.fail_on_main();
            out.parse({}, "pgtorii: another part of this request has failed");
            each->statements.erase(std::string{});
        }
        out.sync().send();
    }
}

void roll_back_open_segments(session_state& session)
{
    if (session.transaction.status() != 'I') {
        end_request_elsewhere(session, nullptr);
        return;
    }
    if (const auto* const primary = session.checkout.main_connection();
        primary && primary->ledger.awaits_sync() && has_unmovable_state(session))
        session.client.end_session(
            state_lost_error(session.checkout, session.pinning, primary->node()));
    std::erase_if(session.checkout.connections,
                  [](const auto& each) { return each->ledger.awaits_sync(); });
    session.record.settings.rolled_back();
    session.client.roll_back_parameters();
    session.record.tracker.lost_transaction();
    session.work().portals.close_all();
}

void abandon_request(session_state& session)
{
    auto& work = session.work();
    work.progress.fail();
    roll_back_open_segments(session);
    work.progress.stop_sending();
    drop_marked_results(work);
    session.stream.drop_until_sync();
}

bool refuses_statements(client& client, const session_record& record)
{
    const auto exceeds = [&client](std::string_view parameter, std::int64_t setting,
                                   std::size_t total, std::size_t own) {
        const auto limit = static_cast<std::size_t>(setting);
        // A client with under 1% of the limit is spared.
        constexpr std::size_t exempt_divisor = 100;
        if (limit == 0 || total <= limit || own <= limit / exempt_divisor) return false;
        client.send_fatal({.sqlstate = "53200",
                           .message = "out of memory",
                           .detail = fmt::format("The prepared statements of all clients exceed "
                                                 "{}; those of this client use {} kB.",
                                                 parameter, own / 1024)});
        return true;
    };
    const auto& settings = *client.settings;
    return exceeds("prepared_statement_size_max", settings.prepared_statement_size_max,
                   prepared_statements::total_size(), record.prepared.size()) ||
           exceeds("prepared_statement_memory_max", settings.prepared_statement_memory_max,
                   statement_memory::total_bytes(), record.prepared.memory());
}

protocol::pg_error state_lost_error(const checkout& checkout, const pinning& pinning, int node)
{
    const auto state = pinning.state_description();
    return {.sqlstate = "57P01",
            .message = fmt::format("connection to server {} was lost", node),
            .detail = checkout.is_exclusive
                          ? "The client had authenticated directly with that server."
                          : fmt::format("Session state on that server was lost: {}.",
                                        state.empty() ? "settings" : state)};
}

void report_shutdown(session_state& session)
{
    if (session.checkout.has_partial_reply()) return;
    const bool has_queued_writes =
        has_queued(session.work()) && session.work().pipeline->has_writes();
    const bool is_in_doubt = (session.record.tracker.request_may_commit() || has_queued_writes) &&
                             !is_terminated_by_sql(session.work());
    auto error = is_in_doubt ? shutting_down_in_doubt : shutting_down;
    if (const auto reason = session.client.end_reason(); !reason.empty())
        error.detail.append(error.detail.empty() ? "" : " ").append(reason);
    session.client.send_fatal(error);
}

request_outcome refuse_request(session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    end_for_refused_query(session, framing);
    bool is_over = is_session_over(session);
    if (!is_over && session.transaction.status() == 'I') {
        // The request's writes may already be announced in memcached.
        session.writes.release_cache();
        is_over = !answer_refusal(session, framing, client.unread());
    } else {
        client.send_refusal();
    }
    if (is_over) {
        record_refusal(client, session.record);
        return request_outcome::session_ended;
    }
    skip_request(session, framing);
    return unless_session_ended(session, request_outcome::refused);
}

}  // namespace pgtorii::core
