#pragma once

#include "config/load/load.hpp"
#include "core/cache/query_cache.hpp"
#include "core/session/client_session.hpp"
#include "protocol/startup.hpp"
#include "protocol/writer.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <fcntl.h>
#include <functional>
#include <memory>
#include <optional>
#include <poll.h>
#include <span>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>
#include <utility>

namespace pgtorii::core {

/// One end of a socket pair, through which a test acts as a client or as a server.
class peer {
public:
    /// Creates the socket pair, and returns its other end.
    runtime::descriptor connect()
    {
        int ends[2];
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0);
        socket_ = runtime::descriptor{ends[0]};
        REQUIRE(::fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0);
        return runtime::descriptor{ends[1]};
    }
    void send(const protocol::message_buffer& messages)
    {
        (void)::send(socket_.get(), messages.bytes().data(), messages.size(), MSG_NOSIGNAL);
    }
    /// Returns the next message, or an empty string after a disconnection or a timeout.
    std::string receive(std::chrono::milliseconds timeout = std::chrono::seconds{10})
    {
        std::string message = take(protocol::frame_header::size, timeout);
        if (message.empty()) return message;
        const auto header = protocol::peek_header(std::as_bytes(std::span{message}));
        return message + take(header->total() - protocol::frame_header::size, timeout);
    }
    /// The types of all messages up to ReadyForQuery, or to the end of the connection ('.').
    std::string types_of_answer()
    {
        std::string types;
        for (;;) {
            const auto message = receive();
            types += message.empty() ? '.' : message.front();
            if (message.empty() || message.front() == 'Z') return types;
            if (message.front() == 'E') last_error = sqlstate_of(message);
        }
    }
    /// Takes all messages that have arrived, and returns their types with the text of a Query, the
    /// value of a row, an SQLSTATE or a transaction status: "T D(1) C Z(I)". Never waits.
    std::string received()
    {
        std::string all;
        for (auto next = receive({}); !next.empty(); next = receive({})) {
            all += (all.empty() ? "" : " ") + next.substr(0, 1);
            if (const auto detail = detail_of(next); !detail.empty()) all += "(" + detail + ")";
        }
        return all;
    }
    void hang_up() { socket_ = {}; }
    static std::string detail_of(const std::string& message)
    {
        constexpr std::size_t body = protocol::frame_header::size;
        constexpr std::size_t first_value = body + 6;
        switch (message.front()) {
        case 'Q': return message.substr(body, message.size() - body - 1);
        case 'D': return message.substr(std::min(first_value, message.size()));
        case 'E': return sqlstate_of(message);
        case 'Z': return message.substr(body);
        default: return {};
        }
    }

    std::string last_error;  ///< SQLSTATE of the last ErrorResponse.

private:
    static std::string sqlstate_of(const std::string& error)
    {
        const auto at = error.find(std::string{'\0'} + 'C', 5);  // after the type and length
        return at == std::string::npos ? "" : error.substr(at + 2, 5);
    }
    std::string take(std::size_t count, std::chrono::milliseconds timeout)
    {
        std::string taken;
        while (taken.size() < count) {
            char buffer[4096];
            pollfd wait{.fd = socket_.get(), .events = POLLIN, .revents = 0};
            if (::poll(&wait, 1, static_cast<int>(timeout.count())) <= 0) return {};
            const auto got =
                ::recv(socket_.get(), buffer, std::min(sizeof buffer, count - taken.size()), 0);
            if (got <= 0) return {};
            taken.append(buffer, static_cast<std::size_t>(got));
        }
        return taken;
    }

    runtime::descriptor socket_;
};

/// A worker with all that its sessions need, and the pool of user "u" in database "d". The nodes
/// have no addresses: the only server connections are those that the test offers.
class worker_fixture {
public:
    worker_fixture(const worker_fixture&) = delete;
    worker_fixture& operator=(const worker_fixture&) = delete;

protected:
    worker_fixture(config::settings values, int node_count, std::size_t pool_size = 1)
        : settings_(std::make_shared<const config::settings>(std::move(values))),
          view_(view_of(node_count)),
          links_({.count_max = pool_size, .count_max_per_pool = pool_size}),
          worker_(loop_, services_, settings_, std::make_shared<const login_rules>(), {})
    {
        cluster_.emplace(worker_, links_, shared_, view_);
        const auto packet = protocol::startup_packet("u", "d", {});
        pool_ = links_.find(packet, "u", "d");
        links_.set_welcome(*pool_, std::make_shared<const welcome>(welcome{{}, clock::now()}));
    }
    ~worker_fixture() = default;

    /// Puts an idle connection to `server` into the pool, so that the test need not simulate a
    /// server login.
    void add_idle_connection(peer& server, int node)
    {
        auto made = links_.make(pool_, node);
        REQUIRE_FALSE(made->transport.open(source_, server.connect(), events_, 1, 2));
        made->residue.remove(residue::unfinished_login);
        made->isolation = connection_isolation::read_committed;
        links_.put(std::move(made), clock::now());
    }

    struct no_commands final : local_commands {
        census_scope census_for(const routing::statement_facts& statement) const override
        {
            return statement.name == "pool_processes" ? census_scope::sessions : census_scope::none;
        }
        std::optional<protocol::pg_error> answer(const question& /*asked*/,
                                                 protocol::message_buffer& /*out*/) const override
        {
            return protocol::pg_error{.sqlstate = "0A000", .message = "no command"};
        }
    };

    static config::settings settings_without_failover_hold(const std::string& text = {})
    {
        auto quick = config::load_text("pgpool.conf", text).values;
        quick.failover_hold_timeout = std::chrono::seconds{0};
        return quick;
    }
    /// Node 0 is the primary. The last node has all the weight, so it serves every balanced read.
    static ha::cluster_view_ptr view_of(int node_count)
    {
        ha::cluster_view view;
        view.primary = 0;
        for (int id = 0; id < node_count; ++id) {
            auto& node = view.nodes.emplace_back();
            node.id = id;
            node.weight = node.weight_normalized = id == node_count - 1 ? 1 : 0;
            node.status = ha::node_status::up;
            node.role = id == 0 ? ha::node_role::primary : ha::node_role::standby;
        }
        return std::make_shared<const ha::cluster_view>(std::move(view));
    }

    settings_ptr settings_;
    ha::cluster_view_ptr view_;
    runtime::worker loop_{0};
    boost::asio::io_context control_;
    link_pool links_;
    cancel_registry cancels_;
    node_counters counters_;
    session_stats figures_{1};
    catalog_generations generations_;
    no_commands commands_;
    ha::causal_board causal_{[] {}};
    routing::written_table_clock tables_{{}, clock::now()};
    pin_board pins_;
    primary_runs runs_;
    user_directory users_{control_, settings_, [](const credential&, std::string_view) {}};
    runtime::side_threads side_threads_{1, 1};
    process_services services_{
        .make_session = make_client_session,
        .cancels = cancels_,
        .figures = figures_,
        .commands = commands_,
        .run_on =
            [this](int, std::function<void(worker_context&)> work) {
                loop_.post([this, work = std::move(work)] { work(worker_); });
            },
        .calculations = side_threads_,
        .look_ups = side_threads_,
        .names = side_threads_,
        .analyses = side_threads_,
        .worker_count = 1,
        .descriptor_count_max = 1'000,
        .ask_console = [](const console_request&, const std::function<void(std::string)>&) {}};
    std::atomic<std::uint32_t> iteration_count_{0};
    std::unique_ptr<query_cache> cache_ =
        query_cache::make(*settings_, 1, [this] { return causal_.request(); });
    cluster_services shared_{.cache = cache_.get(),
                             .counters = counters_,
                             .generations = generations_,
                             .causal = causal_,
                             .tables = tables_,
                             .pins = pins_,
                             .runs = runs_,
                             .users = users_,
                             .iteration_count = iteration_count_,
                             .request_health_check = [](int) {},
                             .report_connected = [](int) {},
                             .recall_idle = [] {},
                             .leave_database = [](const std::string&) {}};
    std::optional<cluster_context> cluster_;  // outlives the sessions of home_
    worker_context worker_;
    std::shared_ptr<core::pool> pool_;
    // Watches the server connection until the session takes it.
    runtime::worker source_{0};
    runtime::ready_list ready_;
    runtime::event_set events_{ready_};
};

/// Runs whole sessions on a worker thread, with one server that the test plays.
class session_fixture : worker_fixture {
public:
    explicit session_fixture(config::settings values = settings_without_failover_hold())
        : worker_fixture(std::move(values), 1),
          thread_([this] { loop_.run(); })
    {
    }
    ~session_fixture()
    {
        client.hang_up();
        server.hang_up();
        (void)has_ended();
        loop_.stop();
        thread_.join();
    }

    void add_idle_connection() { worker_fixture::add_idle_connection(server, 0); }
    /// Connects the client and completes its login.
    void log_in()
    {
        auto socket = std::make_shared<runtime::descriptor>(client.connect());
        ++worker_.session_count;
        loop_.post([this, socket] { worker_.adopt(std::move(*socket), "[local]", 0); });
        protocol::message_buffer hello;
        const auto packet = protocol::startup_packet("u", "d", {});
        hello.raw(std::as_bytes(std::span{packet}));
        client.send(hello);
        REQUIRE(client.types_of_answer() == "RKZ");
    }
    worker_context& worker() { return worker_; }
    /// Returns whether all sessions have ended and released their resources.
    bool is_over() const { return worker_.session_count == 0; }
    /// Waits up to ten seconds for all sessions to end.
    bool has_ended() const
    {
        for (int i = 0; i < 1'000 && !is_over(); ++i)
            std::this_thread::sleep_for(std::chrono::milliseconds{10});
        return is_over();
    }
    /// Returns the number of idle server connections in the pool.
    std::size_t parked_count() const { return links_.parked_count(); }
    /// Returns whether the only pool slot is free.
    bool has_free_turn() const { return links_.has_free_turn(*pool_); }

    peer client;
    peer server;

private:
    std::thread thread_;
};

}  // namespace pgtorii::core
