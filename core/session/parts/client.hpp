#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/clock.hpp"
#include "core/base/session_key.hpp"
#include "core/links/link_pool.hpp"
#include "core/links/pending_output.hpp"
#include "core/links/server_connection.hpp"
#include "core/login/startup_rules.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/runtime/net/transport.hpp"
#include "core/session/parts/input_buffer.hpp"
#include "core/session/request/client_stream.hpp"
#include "core/session/worker/cluster_context.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "core/session/worker/worker_context.hpp"
#include "core/settings/own_settings.hpp"
#include "core/settings/reported_parameters.hpp"
#include "core/statistics/session_stats.hpp"
#include "protocol/message.hpp"
#include "protocol/pg_error.hpp"
#include "routing/sql/fact_cache.hpp"

#include <array>
#include <concepts>
#include <cstdint>
#include <memory>
#include <optional>
#include <source_location>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core {

// The terms of client::wait_until(), through which a session waits for anything but its next event.

enum class wait_result : std::uint8_t { done, canceled, timed_out, ended };

/// What ends a wait before its condition holds. Each value includes the earlier ones.
enum class interruption : std::uint8_t {
    none,
    termination,    ///< pgtorii or an administrator ends the session.
    disconnection,  ///< The client is gone, or a scoped_timeout has expired.
    cancel,         ///< The client has sent a cancel request, which stays pending.
};

struct wait_options {
    interruption ends_at = interruption::disconnection;
    std::optional<clock::duration> limit{};
    /// For a condition that no event announces: how often it is tested.
    std::optional<clock::duration> poll_period{};
    /// The condition depends on the cluster's state.
    bool watches_view = false;
};

/// The connection limits that a client counts against.
enum class client_slot : std::uint8_t {
    none,
    held,     ///< max_client_connections.
    counted,  ///< max_client_connections, and the limits of its user and database.
};

/// Holds a client's connection, identity and pending events, and writes its log lines. Only the
/// session's worker may use it. Small members are grouped to keep an idle client small.
///
/// Invariants:
/// - worker.replies is empty whenever a session waits.
/// - A notice raised in the middle of a server's message waits for the end of that message.
/// - Nothing is sent to or read from a client that is gone.
class client {
public:
    client(worker_context& context, std::uint64_t number, runtime::descriptor accepted,
           std::string host, int port);
    ~client();
    client(const client&) = delete;
    client& operator=(const client&) = delete;

    /// The context of the worker thread that serves this client.
    worker_context& worker;
    /// Returns the cluster that the startup message has selected. Requires select_cluster().
    cluster_context& cluster() const { return *cluster_; }
    /// Returns the catalog of the client's database.
    database_catalog& catalog() const
    {
        if (!catalog_) [[unlikely]]
            catalog_ = cluster_->generations.of(pool ? pool->name : "").get();
        return *catalog_;
    }
    void select_cluster(cluster_context& selected) { cluster_ = &selected; }
    bool is_in(const cluster_context& which) const { return cluster_ == &which; }
    runtime::event_set events;
    runtime::transport socket;

    input_buffer input;  ///< Bytes received and not yet processed.
    lazy_output output;

    // Events.
    bool is_gone = false;
    bool is_ending = false;     ///< pgtorii or an administrator ends the session.
    bool is_stopped = false;    ///< With is_ending: running statements are canceled.
    bool is_finishing = false;  ///< The session ends after its transaction.
    bool wants_cancel = false;  ///< A cancel request with the client's key has arrived.

    bool has_sent_fatal = false;  ///< The client has received a FATAL error.
    bool is_mid_message = false;  ///< A server's message is only partly forwarded.
    bool is_served = false;       ///< True from login to the end; notices may be sent.

    // Identity.
    /// True from the registration of the client's cancel key until the client is disconnected.
    bool has_cancel_key = false;
    client_slot slot = client_slot::none;
    bool is_logged_in = false;
    bool is_superuser = false;
    bool is_replication = false;    ///< Bytes pass through unchanged.
    bool uses_common_pool = false;  ///< The key of `pool` lacks login_names::startup.movable.
    config::pool_mode mode = config::pool_mode::session;
    /// How the client's SQL is parsed. After a SET that the server has yet to report, the rules are
    /// stricter than `reported_text_rules`, so that they hold for any value.
    routing::text_rules text_rules;
    routing::text_rules reported_text_rules;
    const std::uint64_t id;
    const clock::time_point began = clock::now();
    std::string peer_host;  ///< A PROXY protocol header overrides the host and port.
    std::unique_ptr<const std::string>
        resolved_host_name;  ///< The host name; if null, peer_host applies.
    int peer_port;
    std::uint32_t pid = 0;             ///< Part of the registered cancel key.
    std::shared_ptr<core::pool> pool;  ///< Null before the startup message.
    settings_ptr settings;
    std::unique_ptr<own_settings> changed;  ///< Its PGPOOL SET values, or null.
    pool_stats* figures = nullptr;          ///< The pool's statistics; null before the login.
    std::uint64_t query_owner = 0;          ///< Identifies user and database in statistics.
    clock::time_point state_since = began;  ///< When the activity or the current request began.

    /// Return the user and database on the servers. During authentication the user is the client's.
    std::string_view user() const { return pool ? std::string_view{pool->user} : ""; }
    std::string_view database() const { return pool ? std::string_view{pool->database} : ""; }
    /// Holds the names in the startup message, if the servers get different ones.
    struct login_names {
        std::string user;
        std::string database;
        std::string application;
        std::shared_ptr<core::pool> own_pool{};        ///< The login role's pool, for role checks.
        config::database_definition_ptr definition{};  ///< As it was at the login.
        startup_split startup{};
    };
    std::unique_ptr<const login_names> login;  ///< Null if the servers get the same names.
    /// Returns true if the client's database name has its own servers.
    bool is_defined() const { return login && login->definition; }
    /// Identifies the client's movable startup parameters in known_startups. Requires `login`.
    std::string startup_key() const
    {
        return std::to_string(pool->edition) +
               protocol::startup_packet(login->user, login->database, login->startup.movable);
    }
    std::string_view login_user() const { return login ? login->user : user(); }
    std::string_view login_database() const { return login ? login->database : database(); }
    std::string_view login_application() const
    {
        return login ? login->application : startup_application_name();
    }
    /// Return application_name as the client knows it now, and as it was at login.
    std::string_view application_name() const
    {
        return reported_ ? reported_->application_name : pool_application_name();
    }
    std::string_view startup_application_name() const
    {
        return reported_ ? reported_->startup_application_name : pool_application_name();
    }
    void set_application_name(std::string_view value);
    /// Applies a ParameterStatus. Some settings change how SQL is parsed.
    void note_parameter(std::string_view name, std::string_view value);
    /// Does the same after the login, when the end of the transaction may undo the change.
    /// Returns false if the client is known to have this value already.
    bool change_parameter(std::string_view name, std::string_view value, std::string_view at_login);
    /// Returns the last reported value, or null if it has never changed since the login.
    const std::string* changed_parameter(std::string_view name) const
    {
        return reported_ ? reported_->others.find(name) : nullptr;
    }
    /// Records which parameters stay as they are if the transaction is lost.
    template <class Predicate>
    void commit_parameters(Predicate is_kept)
    {
        if (reported_) [[unlikely]]
            reported_->others.commit(is_kept);
    }
    /// Sends the ParameterStatus messages that a server would have sent after a rollback.
    void roll_back_parameters();
    /// Returns the host for log lines and SHOW: its name if log_hostname is on.
    const std::string& peer_name() const
    {
        return resolved_host_name ? *resolved_host_name : peer_host;
    }
    session_key identity() const;
    /// Makes the client a member of a pool.
    void join(std::shared_ptr<core::pool> new_pool, std::string_view startup_application_name);
    const rules_ptr& rules() const;
    bool balances_reads() const
    {
        return rules()->is_balancing() && cluster().view->nodes.size() > 1;
    }
    /// Returns the current configuration for this client, without its PGPOOL SET changes.
    const settings_ptr& configured_settings() const
    {
        return is_defined() ? cluster_->settings_for(login_user(), user()) : worker.settings;
    }
    /// Adopts the current configuration, with the client's PGPOOL SET changes on top.
    void refresh_settings();
    /// Returns true if the client asks for the admin console, a database that no server has.
    bool wants_console() const
    {
        return !settings->console_database.empty() && !is_defined() &&
               login_database() == settings->console_database && !is_replication;
    }
    /// Counts the session for its user and database from now on. Call it once, after the login.
    void begin_statistics();
    /// Changes the activity under which the statistics count the session.
    void note_activity(session_activity activity);

    /// Waits until `is_met` returns true, and meanwhile reads from and writes to the client. It is
    /// called at once and after each event, with the session_event bits if it takes an argument.
    template <class Condition>
    runtime::task<wait_result> wait_until(Condition is_met, wait_options options = {});
    /// Returns true if the whole time has passed.
    runtime::task<bool> sleep(clock::duration length, interruption ends_at);
    /// Waits for an event before the current request is sent. Returns false if it has not come.
    runtime::task<bool> wait_for_event(std::uint32_t event, clock::duration limit);
    /// Returns true if a change of the cluster's state must wake the session.
    bool is_watching_view() const { return is_watching_view_; }
    /// For an event loop: `co_await next_events()` returns session_event bits, to be passed to
    /// note().
    runtime::event_set& next_events()
    {
        // Other sessions run meanwhile, and would send these bytes to their own clients.
        always_assert(worker.replies.is_empty());
        return events;
    }
    /// Records the events that every wait must handle. Reads from the client while there is room,
    /// so that a disconnect is seen while a statement runs or waits.
    void note(std::uint32_t event_bits);
    /// Sets is_ending, and interrupts the current or next wait. Reply handlers must end a session
    /// this way, because their callers may go on to wait for a reply that never comes.
    void terminate();
    /// Sets the detail of the error with which an administrator's action ends the session.
    void explain_end(const std::string& reason)
    {
        end_reason_ = std::make_unique<const std::string>(reason);
    }
    std::string_view end_reason() const
    {
        return end_reason_ ? std::string_view{*end_reason_} : "";
    }

    /// Returns true if the running scoped_timeout, or the idle limit, has expired.
    bool is_timed_out() const { return timeout_.has_passed(); }
    bool has_timeout() const { return timeout_.is_armed(); }
    /// Returns true if the client has disconnected, or the session is being terminated.
    bool is_over() const { return is_gone || is_ending; }
    /// Returns the input that has been received and not yet processed.
    std::span<const std::byte> unread() const { return input.bytes(); }
    /// Reads up to `wanted` bytes in total, or a full buffer. Returns false if the client is gone.
    bool read(std::size_t wanted);
    /// Reads up to `wanted` bytes in total. Returns false if no new bytes have arrived.
    bool read_more(std::size_t wanted);
    /// Sends pending output. Returns false if the client is gone.
    bool flush()
    {
        is_batching_ = false;
        return !is_gone && (output.is_empty() || write_output());
    }
    /// Keeps all that is sent in `output` until the next flush(), to save system calls.
    void batch_output() { is_batching_ = true; }
    void send(std::span<const std::byte> bytes);
    /// Sends the messages that were built in the worker's scratch buffer, `worker.replies`, and
    /// clears it.
    void send_replies();
    /// Builds an ErrorResponse, which the next send_replies() sends.
    void add_error(const protocol::pg_error& error);
    void send_error(const protocol::pg_error& error);
    /// Returns the SQLSTATE of the last error sent in this request, or an empty view.
    std::string_view last_sqlstate() const
    {
        return {sqlstate_.data(), sqlstate_.front() == 0 ? 0 : sqlstate_.size()};
    }
    void note_error(std::string_view sqlstate)
    {
        sqlstate.copy(sqlstate_.data(), sqlstate_.size());
    }
    /// Resets the state that belongs to one request.
    void begin_request()
    {
        wants_cancel = false;  // ignore a late cancel request for the previous statement
        sqlstate_.front() = 0;
        state_since = worker.loop.now();
        refresh_settings();  // a reload takes effect between requests
    }
    /// Sends a FATAL error, after which the session ends.
    void send_fatal(const protocol::pg_error& error);
    /// The same for a caller that cannot end the session by its result.
    void end_session(const protocol::pg_error& error)
    {
        send_fatal(error);
        is_ending = true;
    }
    error_code check_message(protocol::frame_header header) const
    {
        return check_message_size(header, settings->message_size_max);
    }
    /// Records why the request cannot be served: 57014 if the client has canceled it, else
    /// `otherwise`. failure/refusal.hpp decides how and when the client receives that.
    void refuse(protocol::pg_error otherwise);
    bool has_refusal() const { return refusal_ != nullptr; }
    protocol::pg_error take_refusal() { return *std::exchange(refusal_, nullptr); }
    /// Sends the recorded refusal, if any, as an ERROR.
    void send_refusal()
    {
        if (has_refusal()) send_error(take_refusal());
    }
    /// Rejects an invalid, unexpected or oversized message. The next message cannot be located.
    void refuse_message(protocol::frame_header header);

    /// Writes to the server log, and sends a notice if client_min_messages allows it.
    [[gnu::noinline]] void log(config::message_level level, std::string_view message,
                               std::string_view detail = {},
                               std::source_location where = std::source_location::current());
    [[gnu::noinline]] void log(config::message_level level, const runtime::log::entry& entry,
                               std::source_location where = std::source_location::current());
    /// Writes to the server log only.
    void write_log(config::message_level level, const runtime::log::entry& entry,
                   std::source_location where = std::source_location::current()) const;
    /// Logs at level LOG on behalf of a parameter such as log_statement. Such entries are never
    /// suppressed.
    [[gnu::noinline]] void
    log_requested(std::string_view message, std::string_view detail = {},
                  std::source_location where = std::source_location::current());
    /// Sends a notice from pgtorii if client_min_messages allows it.
    void notify(config::message_level level, protocol::pg_error notice);
    /// Sends the notices that have waited for the end of a server's message.
    void release_notices();
    bool has_held_notices() const { return held_notices_ != nullptr; }
    /// Logs messages from the client before they are processed.
    void log_received(std::span<const std::byte> bytes)
    {
        if (settings->log_client_messages || settings->log_statement) log_messages(bytes);
    }
    void log_input(std::size_t length) { log_received(unread().first(length)); }
    void log_statement(std::string_view sql);
    /// Counts the CopyData messages of the current COPY, for log_client_messages.
    std::uint32_t copy_data_count = 0;

private:
    friend class scoped_timeout;
    friend class idle_time;

    [[gnu::noinline]] bool write_output();
    std::optional<wait_result> find_interruption(interruption ends_at) const;

    struct reported_values {
        std::string startup_application_name;
        std::string application_name;
        reported_parameters others{};
    };
    reported_values& own_values();
    void drop_values_of_pool();

    std::string_view pool_application_name() const
    {
        return pool ? std::string_view{pool->application_name} : "";
    }
    relaxed_counter& session_count(session_activity activity) const
    {
        return (figures ? figures->sessions
                        : worker.figures.sessions)[static_cast<std::size_t>(activity)];
    }
    void send_between_messages(std::span<const std::byte> messages);
    bool wants_notice(config::message_level level) const;
    void log_messages(std::span<const std::byte> bytes);
    void log_message(char type, std::span<const std::byte> body, bool is_whole);
    void log_copy_data();

    session_activity activity_ = session_activity::logging_in;  // as counted in the statistics
    std::array<char, 5> sqlstate_{};
    bool is_batching_ = false;
    bool is_watching_view_ = false;
    bool is_idle_limit_ = false;                 // timeout_ belongs to idle_time, and ends no wait
    cluster_context* cluster_ = nullptr;         // null before the startup message
    std::unique_ptr<reported_values> reported_;  // null if all are those of the pool
    std::unique_ptr<std::string> held_notices_;  // null if no notice is waiting
    std::unique_ptr<protocol::pg_error> refusal_;
    std::unique_ptr<const std::string> end_reason_;
    mutable database_catalog* catalog_ = nullptr;  // null until first used
    runtime::deadline timeout_;
};

template <class Condition>
runtime::task<wait_result> client::wait_until(Condition is_met, wait_options options)
{
    runtime::deadline limit{events, event_pause};
    runtime::deadline poll{events, event_pause};
    if (options.limit) worker.loop.arm(limit, *options.limit);
    for (std::uint32_t event_bits = 0;;) {
        if constexpr (std::invocable<Condition, std::uint32_t>) {
            if (is_met(event_bits)) co_return wait_result::done;
        } else if (is_met()) {
            co_return wait_result::done;
        }
        if (const auto cause = find_interruption(options.ends_at)) co_return *cause;
        if (limit.has_passed()) co_return wait_result::timed_out;
        if (options.poll_period && !poll.is_armed()) worker.loop.arm(poll, *options.poll_period);
        is_watching_view_ = options.watches_view;
        event_bits = co_await next_events();
        is_watching_view_ = false;
        note(event_bits);
        flush();
    }
}

/// Limits all waits of a session while this object lives: they end when client::is_timed_out().
/// A session has one such timer, so a later start replaces an earlier one.
class scoped_timeout {
public:
    explicit scoped_timeout(client& owner) : client_(owner) {}
    scoped_timeout(client& owner, clock::duration limit) : client_(owner) { start(limit); }
    ~scoped_timeout() { stop(); }
    scoped_timeout(const scoped_timeout&) = delete;
    scoped_timeout& operator=(const scoped_timeout&) = delete;

    /// Zero means no limit.
    void start(clock::duration limit)
    {
        if (limit == clock::duration::zero()) return;
        client_.worker.loop.arm(client_.timeout_, limit);
        client_.is_idle_limit_ = false;
        is_started_ = true;
    }
    void stop()
    {
        if (std::exchange(is_started_, false)) client_.timeout_.disarm();
    }

private:
    client& client_;
    bool is_started_ = false;
};

/// Measures and limits the time for which a session waits for its client. `is_open` means that a
/// transaction is open, including a failed one or that of an unfinished request.
class idle_time {
public:
    explicit idle_time(client& owner) : client_(owner) {}

    /// Starts the idle time before a wait. A client with unread replies is slow, not idle.
    void begin(bool is_open)
    {
        if (!is_counting() && client_.output.is_empty()) start(is_open);
    }
    /// Ends the idle time, because the client has sent something.
    void end()
    {
        if (is_counting()) stop();
    }
    bool is_counting() const { return since_ != clock::time_point{}; }
    clock::time_point since() const { return since_; }
    bool is_limited(bool is_open) const
    {
        return idle_limit_of(*client_.settings, is_open, client_.mode).what !=
               idle_limit::kind::none;
    }
    /// Returns true if the limit has passed. The client then has the error, and the session ends.
    bool has_expired(bool is_open)
    {
        return is_counting() && client_.is_timed_out() && report_limit(is_open);
    }
    /// Ends the session for client_idle_limit_in_recovery.
    void evict();

private:
    void report_timeout(const idle_limit& passed);
    void start(bool is_open);
    void stop();
    bool report_limit(bool is_open);

    client& client_;
    clock::time_point since_{};  // the epoch while the client is not idle
};

}  // namespace pgtorii::core
