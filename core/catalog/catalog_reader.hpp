#pragma once

#include "core/catalog/catalog_fetch.hpp"
#include "core/catalog/catalog_generations.hpp"
#include "core/statistics/node_counters.hpp"

#include <deque>
#include <functional>
#include <optional>
#include <vector>

namespace pgtorii::core {

/// The counters and callbacks that a catalog_reader notifies.
struct catalog_observers {
    node_counters& counters;
    /// After this call, results are cached only from servers that have replayed the primary's
    /// current WAL.
    std::function<void()> require_replay;
    std::function<void(std::string_view database)> invalidate_results;
};

/// Runs the system catalog queries that sessions have queued for one database, until the queue is
/// empty. It does not depend on the sessions that wait, so a slow lookup finishes without them.
/// Only its own worker may use it.
class catalog_reader {
public:
    catalog_reader(link_home& home, internal_connection& connection, catalog_generations& all,
                   std::string database, const catalog_observers& observers)
        : home_(home),
          connection_(connection),
          catalogs_(all),
          catalog_(*all.of(database)),
          database_(std::move(database)),
          observers_(observers)
    {
    }
    ~catalog_reader();
    catalog_reader(const catalog_reader&) = delete;
    catalog_reader& operator=(const catalog_reader&) = delete;

    runtime::task<> run();

private:
    using outcome = internal_connection::outcome;
    struct pending : lookup_request {
        unsigned round_count = 0;  // the round trips made for this request
    };

    void take_requests();
    void finish(std::deque<pending>& list, std::size_t position);
    void wake_finished();
    void note_reloads();
    bool must_begin_check();
    bool expects_more_lookups();
    std::vector<routing::entry_key> missing_keys();
    int choose_node(bool wants_primary) const;
    runtime::task<outcome> connect(const lookup_request& request, bool wants_primary);
    runtime::task<outcome> begin_check(const lookup_request& request);
    runtime::task<outcome> read(const lookup_request& request,
                                std::vector<routing::entry_key> keys);
    runtime::task<> read_ahead(routing::catalog_namespace_ptr space, routing::oid table);
    runtime::task<> store_rows(const fetched_rows& rows, routing::revision read_at);
    bool skip_unreadable(const internal_connection::error& failure, const fetched_rows& rows,
                         routing::revision read_at);
    void store(database_catalog::entry_list entries, routing::revision read_at);
    void fail(const lookup_request& request, const internal_connection::error& failure);
    runtime::task<> commit();
    runtime::task<bool> step();

    link_home& home_;
    internal_connection& connection_;
    catalog_generations& catalogs_;
    database_catalog& catalog_;
    std::string database_;
    const catalog_observers& observers_;
    std::deque<pending> lookups_;
    std::deque<pending> checks_;
    std::optional<database_catalog::check> check_;  // the check in progress
    std::vector<std::function<void()>> finished_;   // callbacks that wake the finished requests
    clock::time_point committed_at_ = clock::now();
    int node_ = -1;
    bool has_retried_ = false;  // a lost prepared statement is retried only once
    bool has_stopped_ = false;
};

}  // namespace pgtorii::core
