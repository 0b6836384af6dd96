#pragma once

#include "core/prepared/prepared_statements.hpp"
#include "routing/rules/decision.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// What the stages `analyze` and `route` find out about a request.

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
    bool is_command = false;           ///< The segment is for local/extended_commands.hpp.
    /// The last text that was judged and is a plain read, as long as nobody has waited since: it
    /// asks nothing of the parts of the session. Only to be compared.
    const routing::query_facts* plain_read = nullptr;
};

}  // namespace pgtorii::core
