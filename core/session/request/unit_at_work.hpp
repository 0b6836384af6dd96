#pragma once

#include "core/commit/commit_tracker.hpp"
#include "core/prepared/portals.hpp"
#include "core/prepared/prepared_statements.hpp"
#include "core/prepared/unit_names.hpp"
#include "core/runtime/deadlines.hpp"
#include "core/session/request/process_id_state.hpp"
#include "core/session/request/read_history.hpp"
#include "core/session/request/repair.hpp"
#include "core/session/request/request_progress.hpp"
#include "core/session/request/sent_notes.hpp"
#include "core/session/request/write_set.hpp"
#include "core/statistics/statement_timer.hpp"
#include "protocol/pg_error.hpp"
#include "routing/rules/decision.hpp"
#include "routing/sql/statement_facts.hpp"
#include "routing/sql/statement_scan.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// One message of an extended unit.
struct unit_item {
    char type = 0;
    std::uint32_t offset = 0;
    std::uint32_t total = 0;
    std::uint32_t max_rows = 0;
    std::uint32_t function = 0;     ///< The number of what a FunctionCall calls.
    std::uint32_t name_bytes = 0;   ///< Length of the name of the statement (P, D, C) or portal
                                    ///< (B, E): zero is unnamed.
    std::uint32_t portal_hash = 0;  ///< Of the portal's name; zero for the unnamed one.
    /// Why this message goes to the primary, where that may differ from the reason of its route.
    std::optional<routing::reason> reason;
    bool is_after_executes = false;  ///< Its segment has no later Execute.
    bool names_portal = false;
    bool is_lost_portal = false;  ///< The unnamed portal, which is not open.
    bool is_broken = false;       ///< The server refuses it before it looks at any name.
    /// Valid while it is read: the client's bytes move as more of them come.
    std::string_view name;   ///< Of the portal, or of what is closed.
    prepared_ptr statement;  ///< Null: not known here; the server will say so.

    /// What few messages have.
    struct special {
        std::string unknown_name;  ///< That a Bind or Describe names, when there is no statement.
        prepared_ptr bound;        ///< Of a Bind: see bind_settings().
        prepared_ptr conflict;     ///< Of a Parse: the statement that has its name already.
        /// Prepared statements that its text means by name at this place of the unit. Of a Bind of
        /// what lists them: all that the session has, in the order in which the client has made
        /// them.
        std::vector<prepared_ptr> named;
        std::shared_ptr<const std::string> cached_arguments;  ///< See portal.
    };
    const special& more() const
    {
        static const special nothing;
        return special_ ? *special_ : nothing;
    }
    /// Returns the statement as this item runs it.
    const prepared_ptr& as_run() const
    {
        return special_ && special_->bound ? special_->bound : statement;
    }
    special& make_more()
    {
        if (!special_) special_ = std::make_unique<special>();
        return *special_;
    }

private:
    std::unique_ptr<special> special_;
};

/// Returns true for Parse, Describe and Flush, by which a driver asks for the types of a statement
/// before it sends the parameters.
inline bool only_describes(const std::vector<unit_item>& items)
{
    return items.size() == 3 && items[0].type == 'P' && items[1].type == 'D' &&
           !items[1].names_portal && items[2].type == 'H';
}

/// What this kind of message means is found in the session's record: of settings, of statements.
constexpr bool depends_on_record(char type)
{
    return type == 'P' || type == 'B' || type == 'D' || type == 'Q';
}

/// Where an item, or a segment, may be served.
struct place {
    enum class kind : std::uint8_t { anywhere, balanced, main, at_node };
    kind what = kind::anywhere;
    int node = -1;
    routing::decision why{routing::target::balanced, routing::reason::read_balanced};

    /// Takes the wish of one more item of the segment into account. False: it can't be had in the
    /// same segment.
    bool narrow(const place& wish);
};

/// Where a unit goes, and why.
struct unit_route {
    int node = -1;
    routing::decision choice;
};

/// The way of the unit at hand, or of its segment, as far as it is decided.
struct unit_way {
    routing::reason reason = routing::reason::read_balanced;
    /// When the request or its segment began; see database_catalog.
    std::uint64_t catalog_revision = 0;
    /// The causal ticket that a standby must have replayed for all reads of the segment.
    std::uint64_t needed_ticket = 0;
    int reader_node = -1;               ///< To which a read would go.
    bool has_end = true;                ///< What is routed is all of the unit.
    bool has_drawn = false;             ///< A load balance node, for this unit.
    bool has_waited = false;            ///< For what the way depends on: it takes what there is.
    bool may_wait_for_replay = false;   ///< If the reason is not_replayed.
    bool is_pipeline = false;           ///< An extended unit that may run more than one statement.
    bool has_audited = false;           ///< Servers in doubt have been asked for it.
    bool has_looked_at_shared = false;  ///< And so has heard of DDL through other pgtorii.
    bool carries_begin = false;        ///< A deferred BEGIN may go to the primary with the request.
    bool is_single_statement = false;  ///< The items are those of single_statement.hpp.
    /// The last text that was judged and is a plain read, as long as nobody has waited since: it
    /// asks nothing of the parts of the session. Only to be compared.
    const routing::query_facts* plain_read = nullptr;
};

/// What servers answer to messages of our own.
struct own_work {
    bool is_at_work = false;  ///< What the link at work says is ours. Never while somebody waits.
    bool has_failed = false;
    bool was_wait_canceled = false;  ///< See commit_wait.
    std::uint64_t shape = 0;         ///< Of what our Describe has told last.
    std::string value;               ///< First column of the last row.
    /// While this is set, it collects the body of each DataRow, however long.
    std::optional<std::vector<std::string>> rows;
    /// Queries that were sent ahead to the primary since the last request, and their values.
    std::vector<std::pair<std::string, std::string>> prefetched;
    /// Why it has failed; null: the link is lost.
    std::unique_ptr<protocol::pg_error> error;
    /// The statement by which a setting should have been made again, and which a server has
    /// refused; empty: none.
    std::string refused_setting;
};

/// What a session keeps of a unit while it serves it. It is the worker's, and a session without
/// work has none: there are as many as units under way, however many clients are idle.
struct unit_at_work {
    unit_at_work() = default;
    ~unit_at_work() { stop_resting(); }
    unit_at_work(const unit_at_work&) = delete;
    unit_at_work& operator=(const unit_at_work&) = delete;

    /// Its session goes idle and leaves it in this place, where others may take it away.
    void rest_at(std::unique_ptr<unit_at_work>*& place, std::unique_ptr<unit_at_work>& owner)
    {
        place = &owner;
        resting_place_ = &place;
    }
    void stop_resting()
    {
        if (resting_place_) *std::exchange(resting_place_, nullptr) = nullptr;
    }

    std::vector<unit_item> items;
    unit_way way;
    request_progress now;
    core::repair repair;
    own_work own;
    statement_timer timer;
    // These three last as long as the transaction.
    commit_tracker commit;
    read_history reads;
    write_set written;
    // See session/replies/marked_replies.hpp.
    std::string held_results;
    std::string held_completion;      ///< A CommandComplete behind them.
    std::string unconfirmed_replies;  ///< While commit_wait is holding.
    // By ledger tag.
    sent_notes<prepared_ptr> parses;
    sent_notes<prepared_ptr> executes;
    sent_notes<prepared_ptr> closes;
    sent_notes<prepared_ptr> bound;
    sent_notes<prepared_ptr> described;

    core::portals portals;
    std::unique_ptr<process_id_state> process_ids;  ///< Null unless a statement has used one.
    process_id_state& use_process_ids()
    {
        if (!process_ids) process_ids = std::make_unique<process_id_state>();
        return *process_ids;
    }

    prepared_ptr judged;  ///< The statement of the last item, and where it may go.
    place judged_place;
    unit_names names;
    std::vector<prepared_ptr> needed_statements;  ///< That it names in SQL.

    clock::time_point transaction_began{};            ///< While there is one.
    std::optional<runtime::deadline> deferral_limit;  ///< Of a BEGIN, ddl_series or keepalive.
    bool is_timeout_suspended = false;                ///< See suspend_idle_timeout().
    /// A message for a standby's portal goes to the primary to be refused: see is_still_failed().
    bool refuses_portal = false;
    /// For the query cache: the versions of the catalog and of the roles before the transaction.
    std::pair<std::uint64_t, std::uint64_t> versions_at_begin{};
    /// Likewise: the standby for its reads, and the causal ticket that the standby had replayed.
    std::pair<int, std::uint64_t> replayed_at_begin{-1, 0};
    routing::query_facts_ptr facts;
    /// The first text of the unit that is waiting for the catalog.
    routing::query_facts_ptr question;
    unsigned lookup_count = 0;  ///< Catalog lookups that the open transaction has waited for.
    /// Of a Query that is passed on as it comes.
    std::optional<routing::statement_scan> long_text;
    /// The beginning of the present Query's text, for those who ask what runs.
    std::string query_text;
    std::string effects_text;  ///< The Query's text, when its statements change the session.

    std::string told_instead;  ///< Of the reply at hand.
    void tell_instead(const protocol::pg_error& error);
    /// What a server said when it ended a link that the session can do without.
    std::unique_ptr<protocol::pg_error> lost_error;
    std::size_t drained_bytes = 0;  ///< Read from links since the client has gone.

    /// The beginning of the text that was sent last. Valid until the next request.
    std::string_view running_statement() const;
    /// A session may go idle without it.
    bool is_done() const { return portals.is_empty(); }
    /// Makes it as new, for another session, but keeps memory that the next one will use.
    void clear();

private:
    std::unique_ptr<unit_at_work>** resting_place_ = nullptr;
};

}  // namespace pgtorii::core
