#pragma once

#include "config/parameters/settings.hpp"
#include "core/links/link_pool.hpp"
#include "core/links/pending_output.hpp"
#include "core/links/server_link.hpp"
#include "core/runtime/deadlines.hpp"
#include "core/runtime/event_set.hpp"
#include "core/runtime/log.hpp"
#include "core/runtime/task.hpp"
#include "core/runtime/transport.hpp"
#include "core/session/parts/input_buffer.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "core/session/worker/session_home.hpp"
#include "core/state/own_settings.hpp"
#include "core/state/session_figures.hpp"
#include "core/state/session_key.hpp"
#include "core/state/session_limits.hpp"
#include "protocol/message.hpp"
#include "protocol/pg_error.hpp"
#include "routing/fact_cache.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <array>
#include <cstdint>
#include <memory>
#include <source_location>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// A client as its session knows it: the connection to it, who it is, what it wants, and what is
/// written of it to the log. Home worker only. Small things stand together: an idle client costs
/// little more than its session's members.
///
/// Invariants:
/// - home.replies is empty whenever somebody waits: what was built there has been sent.
/// - What is told in the middle of a server's message waits for the end of that.
/// - When it has gone, nothing more is sent to it or read from it.
class client {
public:
    client(session_home& where, std::uint64_t number, runtime::descriptor accepted,
           std::string host, int port);
    ~client();
    client(const client&) = delete;
    client& operator=(const client&) = delete;

    session_home& home;
    /// The cluster that the startup message has selected. Requires select_cluster().
    cluster_context& cluster() const { return *cluster_; }
    /// The catalog of the client's database.
    database_catalog& catalog() const
    {
        if (!catalog_) [[unlikely]]
            catalog_ = cluster_->generations.of(database()).get();
        return *catalog_;
    }
    void select_cluster(cluster_context& selected) { cluster_ = &selected; }
    bool is_in(const cluster_context& which) const { return cluster_ == &which; }
    runtime::event_set events;
    runtime::transport socket;

    input_buffer input;  ///< What it has sent and nobody has dealt with yet.
    rare_output output;

    // What has happened.
    bool is_gone = false;
    bool is_ending = false;     ///< The gate, or somebody else, wants the session to end.
    bool is_stopped = false;    ///< It ends because the process stops: what it runs is canceled.
    bool is_finishing = false;  ///< The session is to end after its transaction.
    bool wants_cancel = false;  ///< A cancel request with its key has come.

    bool has_said_goodbye = false;  ///< It has had our last words.
    bool is_in_message = false;     ///< Of a server, whose rest has not come.
    bool is_served = false;         ///< From its login to its end: it may be told notices.

    // Who it is.
    bool has_key = false;
    bool has_place = false;  ///< Among max_client_connections.
    bool is_logged_in = false;
    bool is_superuser = false;
    bool is_replication = false;  ///< Bytes pass as they are.
    config::pool_mode mode = config::pool_mode::session;
    routing::text_rules text_rules;  ///< By which its texts are to be read.
    const std::uint64_t id;
    const clock::time_point began = clock::now();
    const std::string peer_host;
    std::unique_ptr<const std::string> known_name;  ///< Of its host; null: as peer_host.
    const int peer_port;
    std::uint32_t pid = 0;             ///< Of its cancel key, which the registry has.
    std::shared_ptr<core::pool> pool;  ///< Null: it has not said yet.
    settings_ptr settings;
    std::unique_ptr<own_settings> changed;  ///< Null: it has never used PGPOOL SET.
    database_figures* figures = nullptr;    ///< Null: it has not logged in.

    /// On the servers, as is the database. While a client authenticates, the user is its own.
    std::string_view user() const { return pool ? std::string_view{pool->user} : ""; }
    std::string_view database() const { return pool ? std::string_view{pool->database} : ""; }
    /// What the startup message named, where the servers are told something else.
    struct login_names {
        std::string user;
        std::string database;
        std::string application;
    };
    std::unique_ptr<const login_names> login;  ///< Null: the servers are told the same.
    std::string_view login_user() const { return login ? login->user : user(); }
    std::string_view login_database() const { return login ? login->database : database(); }
    std::string_view login_application() const { return login ? login->application : start_name(); }
    /// As the client knows it, and as it was at the login.
    std::string_view application_name() const { return names_ ? names_->now : pool_name(); }
    std::string_view start_name() const { return names_ ? names_->at_start : pool_name(); }
    void set_application_name(std::string_view value);
    /// A setting is reported: some change how its texts are to be read.
    void note_parameter(std::string_view name, std::string_view value);
    /// In log lines and SHOW: by its name, when log_hostname asks for that.
    const std::string& peer_name() const { return known_name ? *known_name : peer_host; }
    session_key identity() const;
    /// From here on it is one of this pool.
    void join(std::shared_ptr<core::pool> of, std::string_view start_name);
    const rules_ptr& rules() const;
    /// The home's settings, with the client's own changes on top.
    void take_settings();
    /// It wants PgBouncer's console, which no server has.
    bool wants_console() const
    {
        return !settings->console_database.empty() &&
               login_database() == settings->console_database && !is_replication;
    }
    /// The figures count each session once.
    void note_activity(session_activity what);

    /// `co_await wait()` suspends the session and returns the session_events that woke it.
    runtime::event_set& wait()
    {
        // Other sessions run meanwhile, and would send these bytes to their own clients.
        always_assert(home.replies.is_empty());
        return events;
    }
    /// Takes note of events besides what the caller waits for. The client's bytes are taken as far
    /// as there is room, so that one who leaves is seen while its statement runs or waits.
    void note(std::uint32_t happened);

    /// The time of the running scoped_timeout, or of the idle limit, has passed.
    bool is_timed_out() const { return timeout_.has_passed(); }
    bool has_timeout() const { return timeout_.is_armed(); }
    bool is_over() const { return is_gone || is_ending; }
    std::span<const std::byte> unread() const { return input.bytes(); }
    /// Reads what it has sent, up to `wanted` bytes in all or a buffer full. False: it is gone.
    bool read(std::size_t wanted);
    /// The same; false also if nothing more is there.
    bool read_more(std::size_t wanted);
    /// Sends what is pending. False: it is gone.
    [[gnu::noinline]] bool flush();
    void send(std::span<const std::byte> bytes);
    /// What was built in the home's reply buffer.
    void send_replies();
    /// Adds an ErrorResponse to the reply buffer.
    void add_error(const protocol::pg_error& error);
    void send_error(const protocol::pg_error& error);
    /// The SQLSTATE of the last error that the client received in this request. Empty if none.
    std::string_view last_sqlstate() const
    {
        return {sqlstate_.data(), sqlstate_.front() == 0 ? 0 : sqlstate_.size()};
    }
    void note_error(std::string_view sqlstate)
    {
        sqlstate.copy(sqlstate_.data(), sqlstate_.size());
    }
    /// A new request begins.
    void begin_request()
    {
        wants_cancel = false;  // a cancel request that came too late for the last one
        sqlstate_.front() = 0;
        take_settings();  // a reload takes effect between requests
    }
    /// The last words: the session ends after them.
    void send_fatal(const protocol::pg_error& error);
    error_code check_message(protocol::frame_header header) const
    {
        return check_message_size(header, settings->message_size_max);
    }
    /// Why a unit that waited is not served: the client has cancelled it, or `otherwise`.
    void send_refusal(const protocol::pg_error& otherwise);
    /// A message that may not come, or not now, or is longer than it may be: where the next one
    /// begins can't be known.
    void refuse_message(protocol::frame_header header);

    /// Writes to the server log, and tells the client as far as client_min_messages wants it.
    [[gnu::noinline]] void log(config::message_level level, std::string_view message,
                               std::string_view detail = {},
                               std::source_location where = std::source_location::current());
    [[gnu::noinline]] void log(config::message_level level, const runtime::log::entry& what,
                               std::source_location where = std::source_location::current());
    /// Writes to the server log only.
    void write_log(config::message_level level, const runtime::log::entry& what,
                   std::source_location where = std::source_location::current()) const;
    /// log() at level LOG, for what a parameter asks to be told of: each entry is written.
    [[gnu::noinline]] void log_asked(std::string_view message, std::string_view detail = {},
                                     std::source_location where = std::source_location::current());
    /// Sends a notice of ours, if client_min_messages lets it through.
    void notify(config::message_level level, protocol::pg_error notice);
    /// What had to wait for the end of a server's message.
    void release_notices();
    bool has_held_notices() const { return held_notices_ != nullptr; }
    /// Messages that have come from the client, before anything is done with them.
    void log_received(std::span<const std::byte> bytes)
    {
        if (settings->log_client_messages || settings->log_statement) log_messages(bytes);
    }
    void log_statement(std::string_view sql);
    /// The CopyData messages of the COPY at hand, for log_client_messages.
    std::uint32_t copy_data_count = 0;

private:
    friend class scoped_timeout;
    friend class idle_time;

    struct application_names {
        std::string at_start;
        std::string now;
    };

    std::string_view pool_name() const
    {
        return pool ? std::string_view{pool->application_name} : "";
    }
    bool is_told_of(config::message_level level) const;
    void log_messages(std::span<const std::byte> bytes);
    void log_message(char type, std::span<const std::byte> body, bool is_whole);
    void log_copy_data();

    session_activity activity_ = session_activity::logging_in;  // that the figures count it under
    std::array<char, 5> sqlstate_{};
    cluster_context* cluster_ = nullptr;         // null before the startup message
    std::unique_ptr<application_names> names_;   // null: both are the pool's
    std::unique_ptr<std::string> held_notices_;  // null: none
    mutable database_catalog* catalog_ = nullptr;  // see catalog()
    runtime::deadline timeout_;
};

}  // namespace pgtorii::core
