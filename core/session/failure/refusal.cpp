#include "core/session/failure/refusal.hpp"

#include "core/base/ascii.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/analyze/request_outline.hpp"
#include "core/session/analyze/sole_statement.hpp"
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

}  // namespace pgtorii::core
