#pragma once

#include "config/parameters/settings.hpp"
#include "core/cache/memcached_replies.hpp"
#include "core/cache/sealed_result.hpp"
#include "core/cache/write_leases.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/client/probe_io.hpp"

#include <boost/asio/io_context.hpp>

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Stores results and table versions in a memcached that several pgtorii processes share. The one
/// connection runs on the control thread, and any thread may submit requests.
///
/// A table has two items: its version, a random token that each write replaces, and the number of
/// writes that a server may currently commit (see write_leases). A reader fetches the number first,
/// so it cannot miss a write that ends between the two fetches. All item names contain a
/// *generation*. A process starts a new generation when it connects, because its earlier writes may
/// not have invalidated the cache.
///
/// Invariants:
/// - No result is returned while a write to one of its tables may commit.
/// - No step that a session waits for exceeds time_limits::memcached, whatever memcached does.
/// - A write stays unannounced only if memcached has just refused a connection, or is unresponsive.
class shared_results {
public:
    /// The result of lookup().
    struct lookup_result {
        enum class kind : std::uint8_t { unreachable, being_written, known };
        kind what = kind::unreachable;
        std::vector<std::string> versions{};  ///< One for each requested table, in order.
        std::string result{};                 ///< Serialized and signed; empty on a miss.
    };

    shared_results(boost::asio::io_context& control, const config::settings& settings);

    void start();
    void stop();
    runtime::awaitable<void> join() { return tasks_.join(); }

    // Any thread may call the functions below. Callbacks run on the control thread.

    /// Fetches a result and the versions of its tables. `tables` come from
    /// table_versions::name_of(), and `item` is the hashed cache key.
    void lookup(std::vector<std::string> tables, std::string item,
                std::function<void(lookup_result)> callback);
    /// Stores a serialized and signed result under its hashed cache key.
    void keep(std::string item, std::string sealed);
    /// Announces that a server may commit a write to these tables. The callback receives an ID for
    /// the write, even if memcached is unreachable. The write is announced again whenever the whole
    /// cache is invalidated, until end_writes() is called with that ID.
    void begin_writes(std::vector<std::string> tables, std::function<void(std::string)> callback);
    /// Ends a write, whatever its outcome. `write_id` comes from begin_writes(); if it is empty,
    /// the tables only get new versions.
    void end_writes(std::vector<std::string> tables, std::string write_id);
    void invalidate_all();

    /// Returns the HMAC key with which results are signed.
    const std::string& secret() const { return secret_; }
    bool is_reachable() const { return is_reachable_.load(std::memory_order_relaxed); }

private:
    using values = memcached_response::values;
    /// A request to memcached: commands with noreply, followed by one `get`.
    struct request {
        /// Builds the commands. `generation` is the token in all current item names. `is_retry` is
        /// true after an unsuccessful attempt.
        std::function<std::string(const std::string& generation, bool is_retry)> text;
        /// Receives the items, or null if memcached is unreachable, and returns false to retry. It
        /// is empty if no caller waits and the request is valid in any generation.
        std::function<bool(const std::string& generation, const values* found)> callback{};
        /// Runs once: before the first call of `text`, or when the request is abandoned.
        std::function<void()> first{};
        /// A write justifies a connection attempt if there is no connection.
        bool is_write = false;
        int tries = 0;
    };

    void add(request what);
    static void abandon(request& what);
    request heartbeat();
    runtime::awaitable<> serve();
    runtime::awaitable<> sleep_until(clock::time_point until);
    runtime::awaitable<bool> send_next_batch();
    runtime::awaitable<bool> open();
    runtime::awaitable<bool> send_batch(std::deque<request>& batch);
    runtime::awaitable<bool> read_answer(memcached_response& into);
    void complete(request done, const values& found, const std::string& sent_generation);
    void log_connect_failure(std::string_view why);
    void disconnect();
    void give_up();  // disconnects, and fails all queued requests

    boost::asio::io_context& control_;
    const long expiry_seconds_;  // the lifetime of a stored result; zero for no limit
    const std::string secret_;
    ha::address_source addresses_;
    const std::string hostname_;
    const int port_;
    std::shared_ptr<runtime::control_connection> connection_;  // null while disconnected
    std::atomic<bool> is_reachable_{false};                    // the connection is established
    /// memcached has timed out, has violated the protocol, or has not been tried yet. Sessions do
    /// not wait for it then.
    bool is_unresponsive_ = true;
    bool is_heartbeat_only_ = false;  // only a heartbeat is in progress, and no session is waiting
    clock::time_point heartbeat_at_{};  // when the next heartbeat is due
    clock::time_point quiet_until_{};   // no connection failure is logged before this time
    write_leases leases_;
    std::atomic<std::uint64_t> write_count_{0};
    std::string input_;
    std::string generation_;
    std::deque<request> requests_;
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::core
