#pragma once

#include "core/commit/commit_rule.hpp"
#include "routing/effects/verdict.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <optional>

namespace pgtorii::core {

/// Follows a transaction for resolve_commits: decides when it needs a mark, and knows what can be
/// proven if its connection is lost. No I/O.
///
/// Invariant: a commit is resolved only if the mark, and the results of all other statements, had
/// arrived before the committing message left. Where needed, that message is withheld until then.
class commit_tracker {
public:
    /// What must precede the next message.
    enum class step : std::uint8_t { none, mark, mark_and_withhold };

    /// A request arrives outside a transaction. The setting holds until the next one does.
    void begin_transaction(bool is_enabled)
    {
        if (is_enabled || is_enabled_) *this = {};
        is_enabled_ = is_enabled;
    }
    /// The functions below need to be called only if this returns true.
    bool is_enabled() const { return is_enabled_; }

    void begin_request();
    /// A statement is sent to be run, other than a COMMIT that before_commit() has announced.
    void note_statement(const routing::statement_facts& facts);
    void note_verdict(const routing::verdict& found);
    /// A Parse, Bind or Describe is sent that does not belong to a COMMIT.
    void note_message();
    /// The request may commit in a way that cannot be followed.
    void give_up() { request_.is_provable = false; }

    /// A COMMIT without AND CHAIN is next.
    step before_commit();
    /// The end of the request is next. It `commits` a write if no transaction block is open.
    step before_sync(bool commits);

    /// The mark was answered, or with nullopt has failed or was skipped. Nothing stays withheld.
    void on_mark(std::optional<commit_mark> mark);
    bool awaits_mark() const { return request_.awaits_mark; }

    /// Judges a lost request that may have committed. Returns nullopt if the primary must be asked.
    /// `lacks_sync` means that an extended request was not complete.
    std::optional<commit_finding> judge_loss(bool lacks_sync) const;
    const commit_mark& mark() const { return mark_; }
    const side_effects& effects() const { return effects_; }

    /// The client has been told of a parameter value that may end with the transaction.
    bool has_reported_parameter = false;

private:
    struct request {
        bool is_provable = true;
        bool has_results = false;  // which could not be made up after a loss
        bool writes_rows = false;
        bool commits = false;
        bool awaits_mark = false;  // and if it commits, that is withheld
    };

    step take_mark();

    commit_mark mark_;
    side_effects effects_;
    request request_;
    bool is_enabled_ = false;
    bool may_have_xid_ = false;
};

}  // namespace pgtorii::core
