#pragma once

#include "core/cache/query_cache.hpp"
#include "core/cache/shared_results.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/causal_reads.hpp"
#include "core/session/request/client_stream.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::core {

class session_state;

/// Records what the session's transaction may have written on the primary, and tells those who
/// must know: causal reads, the query cache, and other instances that share a memcached.
///
/// Invariant: they have been told before the client learns of a commit.
class transaction_writes {
public:
    explicit transaction_writes(session_state& owner) : session_(owner) {}

    /// Returns true if the transaction or request has done something not proven to be read-only.
    bool may_exist() const { return may_exist_; }

    // Before a statement is sent.
    void add(const server_connection& primary, const routing::statement_effects& effects);
    /// Records only the tables, for a Bind whose Execute may never come.
    void add_tables(const routing::statement_effects& effects);
    /// Records a statement whose effects no feature needs.
    void add_unknown()
    {
        tables_.add_all();
        may_exist_ = true;
    }
    /// Keeps the cache from serving or storing results of these tables while `guard` lives, for a
    /// request that may commit before it becomes the current one.
    void suspend_results(const routing::statement_effects& effects, pending_writes& guard) const;
    /// Suspends the cached results of the recorded tables, because a commit may be under way.
    void expect_commit()
    {
        if (cached_) cached_->begin();
    }
    /// Announces the request's writes in memcached before a server can commit them. Returns at once
    /// if the request names no table.
    runtime::task<> announce(const request_framing& framing, bool is_for_primary);
    bool is_announced(const std::string& table) const
    {
        return cached_ && cached_->is_announced(table);
    }
    /// Fetches `item`, the cluster-wide version, and the versions of `tables` from memcached. If
    /// the cluster-wide version is new, another pgtorii may have run DDL, and the catalog cache
    /// must be verified.
    runtime::task<shared_results::lookup_result>
    look_up_in_memcached(std::vector<std::string> tables, std::string item);

    // After it has run.
    /// Keeps the cached results valid, because the server has run nothing of the transaction.
    void withdraw()
    {
        if (cached_) cached_->cancel();
    }
    /// Records a commit that another primary has confirmed.
    void note_resolved_commit() { may_exist_ = true; }
    /// Announces in memcached that the transaction just ended may have run DDL.
    runtime::task<> announce_ddl();
    /// Makes causal reads see the writes, which may have been committed.
    void publish();
    /// Treats the writes of an abandoned connection as in progress until its server process exits,
    /// because the server may still commit them.
    void abandon(const server_connection& server);

    // These end a transaction, in this order.
    /// It has ended, or has left its server.
    void forget() { may_exist_ = false; }
    /// Invalidates the cached results, and lets new ones be stored.
    void release_cache()
    {
        if (cached_ || shared_version_) end_in_cache();
    }
    /// Requires that its DDL has been reported to the catalog cache.
    void clear_tables() { tables_.clear(); }

private:
    pending_writes& cached();
    runtime::task<> announce_effects(const routing::statement_effects& effects);
    void end_in_cache();

    session_state& session_;
    write_set tables_;
    std::unique_ptr<pending_writes> cached_;  // null until the first write with the query cache
    std::optional<std::uint32_t> shared_version_;  // the first cluster-wide one that it has seen
    bool has_cluster_write_ = false;
    bool may_exist_ = false;
};

}  // namespace pgtorii::core
