#pragma once

#include "core/commit/commit_rule.hpp"
#include "routing/effects/statement_effects.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <optional>

namespace pgtorii::core {

/// Follows a transaction for resolve_commits. Decides when it needs a commit mark (a WAL record
/// with its ID), and what can be proven about its outcome if the connection is lost. No I/O.
///
/// Invariant: a commit is resolved only if the mark, and the results of all other statements, had
/// arrived before the committing message left. Where needed, that message is withheld until then.
class commit_tracker {
public:
    /// What to do before the next message: nothing, send the query for the commit mark, or send it
    /// and withhold that message until its result arrives.
    enum class step : std::uint8_t { none, mark, mark_and_withhold };

    /// Call it when a request arrives outside a transaction. `is_enabled` applies until the next
    /// call.
    void begin_transaction(bool is_enabled)
    {
        if (is_enabled || is_enabled_) *this = {};
        is_enabled_ = is_enabled;
    }
    /// The functions below need to be called only if this returns true.
    bool is_enabled() const { return is_enabled_; }

    void begin_request();
    /// Records a statement that is sent, other than a COMMIT that was passed to before_commit().
    void note_statement(const routing::statement_facts& facts);
    /// Records the possible effects of a statement.
    void note_effects(const routing::statement_effects& found);
    /// Records a Parse, Bind or Describe that does not belong to a COMMIT.
    void note_message();
    /// Records that the request may commit in a way that cannot be tracked.
    void give_up() { request_.is_provable = false; }

    /// Call it before sending a COMMIT without AND CHAIN.
    step before_commit();
    /// Call it before sending the end of the request. `commits` is true for a write outside a
    /// transaction block.
    step before_sync(bool commits);

    /// Handles the result of the query that writes the transaction's ID to WAL; nullopt means that
    /// it failed or was skipped. No message is withheld afterwards.
    void on_mark(std::optional<commit_mark> mark);
    bool awaits_mark() const { return request_.awaits_mark; }

    /// Returns the outcome of a request that may have committed before its connection was lost.
    /// Returns nullopt if the primary must be asked. `lacks_sync` means that an extended request
    /// was not complete.
    std::optional<commit_finding> judge_loss(bool lacks_sync) const;
    const commit_mark& mark() const { return mark_; }
    const side_effects& effects() const { return effects_; }

    /// The client has received a ParameterStatus that may be reverted when the transaction ends.
    bool has_reported_parameter = false;

private:
    struct request {
        bool is_provable = true;   // the outcome can be determined after a connection loss
        bool has_results = false;  // results cannot be reconstructed after a connection loss
        bool writes_rows = false;
        bool commits = false;
        bool awaits_mark = false;  // commit_mark::sql is unanswered; a commit is withheld meanwhile
    };

    step request_mark();

    commit_mark mark_;
    side_effects effects_;
    request request_;
    bool is_enabled_ = false;
    bool may_have_xid_ = false;
};

}  // namespace pgtorii::core
