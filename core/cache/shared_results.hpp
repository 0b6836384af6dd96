#pragma once

#include "config/parameters/settings.hpp"
#include "core/cache/memcached_replies.hpp"
#include "core/cache/sealed_result.hpp"
#include "core/cache/write_leases.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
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

/// Results and versions of tables in memcached, which several pgtorii share. One connection, on the
/// control thread; any thread may ask.
///
/// A table has two items: its version, a random word that each write replaces, and the number of
/// writes that a server may commit at this moment (see write_leases). Who reads looks at the number
/// first, so that no write can end between the two unseen. The names of all items hold a
/// *generation*: who starts, or finds memcached again, makes a new one, since it may have written
/// unseen.
///
/// Invariants:
/// - Nothing is given out that depends on a table while somebody may commit a write of it.
/// - No step that a session waits for exceeds time_limits::memcached, whatever memcached does.
/// - A write goes unheard only if memcached has just refused a connection, or is silent.
class shared_results {
public:
    /// What is in memcached at one moment.
    struct sight {
        enum class kind : std::uint8_t { unreachable, being_written, known };
        kind what = kind::unreachable;
        std::vector<std::string> versions{};  ///< Of the tables that were asked for, in order.
        std::string result{};                 ///< Sealed; empty: there is none.
    };

    shared_results(boost::asio::io_context& control, const config::settings& settings);

    void start();
    void stop();
    runtime::awaitable<void> join() { return tasks_.join(); }

    // Any thread. `told` is called on the control thread.

    /// `tables`: as table_versions names them, with their database. `item`: short_name() of a key.
    void look(std::vector<std::string> tables, std::string item, std::function<void(sight)> told);
    void keep(std::string item, std::string sealed);
    /// A server may commit a write of them from now on. `told` gets the name of this write, also if
    /// memcached can't be reached: the write is announced again in each new generation, until
    /// end_writes() is called with that name.
    void begin_writes(std::vector<std::string> tables, std::function<void(std::string)> told);
    /// It has, or may have, or never will. `begun`: what begin_writes() has told; with an
    /// empty one the tables only get new versions.
    void end_writes(std::vector<std::string> tables, std::string begun);
    void forget_all();

    const std::string& secret() const { return secret_; }
    bool is_reachable() const { return is_reachable_.load(std::memory_order_relaxed); }

private:
    using values = memcached_answer::values;
    /// Something to ask: commands without an answer, then one `get`.
    struct errand {
        /// `generation`: before all names. `is_again`: it was asked before, in vain.
        std::function<std::string(const std::string& generation, bool is_again)> text;
        /// Null: memcached can't be reached. False: it is to be asked again. Empty: nobody waits,
        /// and no generation is better than another.
        std::function<bool(const std::string& generation, const values* found)> told{};
        /// Runs once: before the first `text`, or when the errand is given up.
        std::function<void()> first{};
        bool is_write = false;  ///< Without a connection, it is worth an attempt to make one.
        int tries = 0;
    };

    void add(errand what);
    static void abandon(errand& what);
    errand heartbeat();
    runtime::awaitable<> serve();
    runtime::awaitable<> rest_until(clock::time_point until);
    runtime::awaitable<bool> ask_next();
    runtime::awaitable<bool> open();
    runtime::awaitable<bool> ask(std::deque<errand>& some);
    runtime::awaitable<bool> read_answer(memcached_answer& into);
    void settle(errand done, const values& found, const std::string& asked);
    void tell_of_absence(std::string_view why);
    void disconnect();
    void give_up();

    boost::asio::io_context& control_;
    const long life_time_;  // in seconds
    const std::string secret_;
    ha::address_source addresses_;
    const std::string hostname_;
    const int port_;
    std::shared_ptr<runtime::control_connection> connection_;  // null: there is none
    std::atomic<bool> is_reachable_{false};                    // there is one
    /// memcached was too slow or made no sense, or has not been tried: no session waits for it.
    bool is_silent_ = true;
    bool is_unhurried_ = false;  // a heartbeat is under way, and no session waits behind it
    clock::time_point beat_at_{};
    clock::time_point quiet_until_{};  // the log has told that there is no connection
    write_leases leases_;
    std::atomic<std::uint64_t> write_count_{0};
    std::string input_;
    std::string generation_;
    std::deque<errand> errands_;
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::core
