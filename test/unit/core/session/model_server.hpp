#pragma once

#include "core/runtime/loop/descriptor.hpp"
#include "ha/view/cluster_view.hpp"
#include "test/unit/core/session/model_backend.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <list>
#include <poll.h>
#include <string>
#include <sys/socket.h>

namespace pgtorii::core::model {

/// Serves model backends on a Unix socket. Nothing happens except in step(), so that a test can
/// inject a fault between any two statements, and between a commit and its reply.
class server {
public:
    server(database& data, role first) : data_(data), role_(first)
    {
        // An address of only the family makes Linux choose an abstract name.
        const sa_family_t family = AF_UNIX;
        REQUIRE(::bind(listener_.get(), reinterpret_cast<const sockaddr*>(&family),
                       sizeof family) == 0);
        REQUIRE(::listen(listener_.get(), 16) == 0);
        address_.length = address_.storage.size();
        REQUIRE(::getsockname(listener_.get(), reinterpret_cast<sockaddr*>(address_.storage.data()),
                              &address_.length) == 0);
    }

    const ha::socket_address& address() const { return address_; }
    bool is_running() const { return listener_.get() >= 0; }
    void promote() { role_ = role::promoted; }
    void close_connections() { connections_.clear(); }
    void crash()
    {
        listener_ = {};
        close_connections();
    }
    /// Likewise, but nobody is told that the connections have ended.
    void vanish()
    {
        for (auto& each : connections_) silent_sockets_.push_back(std::move(each.socket));
        crash();
    }
    /// Handles all that has arrived, as a server does whose replies are slow.
    void run_ahead()
    {
        for (auto& each : connections_) {
            bool has_replies = false;
            do has_replies |= std::exchange(each.has_replies, false);
            while (!each.is_closed && step(each));
            each.has_replies = has_replies;
        }
    }
    /// Stops or continues the processes that have work to do now.
    void suspend_busy(bool suspends)
    {
        for (auto& each : connections_)
            each.is_suspended =
                suspends && (each.has_replies || (receive(each) && !each.input.empty()));
    }
    /// Makes the next read or write wait for a cancel request, or withdraws that.
    void block_next_statement(bool blocks) { blocks_next_ = blocks; }
    /// From now on, cancel requests stay unanswered, in this state.
    void delay_cancels(stray_cancel state) { stray_cancel_ = state; }
    /// Answers the cancel requests that were only slow. Their processes were idle by then.
    void answer_slow_cancels()
    {
        if (stray_cancel_ != stray_cancel::slow) return;
        std::erase_if(connections_, [](const connection& each) { return each.is_cancel_request; });
        for (auto& each : connections_) each.process.set_stray_cancel(stray_cancel::none);
    }
    /// Does what pg_cancel_backend() does to the processes that wait.
    void cancel_waits()
    {
        for (auto& each : connections_) {
            if (each.process.is_blocked()) each.process.cancel();
        }
    }

    bool is_blocked() const
    {
        return std::ranges::any_of(connections_, &backend::is_blocked, &connection::process);
    }
    bool has_open_transaction() const
    {
        return std::ranges::any_of(connections_, [](const connection& each) {
            return each.process.state().is_in_transaction();
        });
    }
    /// The text of each Query and Parse so far, except those of catalog lookups.
    const std::vector<std::string>& statements() const { return statements_; }

    /// Handles the messages up to one statement, or sends one backend's replies. Returns false if
    /// there is nothing to do.
    bool step()
    {
        if (!is_running()) return false;
        // A new connection comes first, so that a cancel request overtakes its target.
        if (pollfd wait{listener_.get(), POLLIN, 0}; ::poll(&wait, 1, 0) > 0)
            connections_.emplace_front(::accept4(wait.fd, nullptr, nullptr, SOCK_NONBLOCK),
                                       ++last_pid_, *this);
        for (auto each = connections_.begin(); each != connections_.end(); ++each) {
            if (!step(*each)) continue;
            while (each->is_within_step() && step(*each)) {
            }
            if (each->is_closed) connections_.erase(each);
            return true;
        }
        return false;
    }

private:
    struct connection {
        connection(int accepted, std::uint32_t number, server& owner)
            : socket(accepted),
              pid(number),
              process(owner.data_, owner.role_, owner.blocks_next_)
        {
        }
        /// Returns true if a fault here would be like one before the last message, which has run
        /// no statement, or belongs to a catalog lookup.
        bool is_within_step() const
        {
            const bool has_run_nothing =
                std::string_view{"PBDC"}.contains(last_type) && !has_replies;
            return !is_closed && (has_run_nothing || process.state().is_in_lookup());
        }

        runtime::descriptor socket;
        std::uint32_t pid;
        backend process;
        std::string input;
        char last_type = 0;  // of the message that the last step has handled
        bool is_cancel_request = false;
        bool is_logged_in = false;
        bool has_replies = false;
        bool is_suspended = false;
        bool is_closed = false;
    };

    static void send(const connection& to, std::span<const std::byte> bytes)
    {
        (void)::send(to.socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    }
    /// Returns false at the end of the input.
    static bool receive(connection& from)
    {
        std::array<char, 8192> buffer;
        const auto count = ::recv(from.socket.get(), buffer.data(), buffer.size(), 0);
        if (count > 0) from.input.append(buffer.data(), static_cast<std::size_t>(count));
        return count > 0 || (count < 0 && errno == EAGAIN);
    }

    bool step(connection& each)
    {
        each.last_type = 0;
        if (each.is_suspended) return false;
        if (each.process.is_blocked()) return each.is_closed = !receive(each);
        if (std::exchange(each.has_replies, false)) {
            send(each, each.process.take_replies());
            if (stray_cancel_ == stray_cancel::slow && receive(each) && each.input.empty())
                each.process.note_no_input();
            return true;
        }
        const bool is_open = receive(each);
        if (each.input.empty()) return each.is_closed = !is_open;
        if (!each.is_logged_in) return start(each);
        const auto message = protocol::whole_message(std::as_bytes(std::span{each.input}));
        if (!message) return each.is_closed = !is_open;
        const auto body = protocol::as_text(message->body);
        if ((message->type == 'Q' || message->type == 'P') && !each.process.state().is_in_lookup())
            statements_.push_back(text_between(body, {"\0", message->type == 'P' ? 1U : 0U}, '\0'));
        each.last_type = message->type;
        each.is_closed = message->type == 'X';
        if (!each.is_closed) each.has_replies = each.process.take(message->type, body);
        each.input.erase(0, message->whole.size());
        return true;
    }

    /// Handles a startup message or a cancel request.
    bool start(connection& each)
    {
        constexpr std::uint32_t cancel_code = 80877102;
        const auto packet = std::exchange(each.input, {});
        const auto* const bytes = std::as_bytes(std::span{packet}).data();
        if (protocol::read_uint32(bytes + 4) == cancel_code) {
            const auto target =
                std::ranges::find(connections_, protocol::read_uint32(bytes + 8), &connection::pid);
            if (target == connections_.end()) return each.is_closed = true;
            if (stray_cancel_ != stray_cancel::none) {
                target->process.set_stray_cancel(stray_cancel_);
                return each.is_cancel_request = true;
            }
            if (target->process.is_blocked() || (receive(*target) && !target->input.empty()))
                target->process.cancel();
            return each.is_closed = true;
        }
        protocol::message_buffer out;
        out.authentication_ok().parameter_status("server_version", "15.0");
        out.parameter_status("TimeZone", each.process.state().setting("TimeZone"));
        out.parameter_status("in_hot_standby", role_ == role::standby ? "on" : "off");
        send(each, out.backend_key_data(each.pid, std::array<std::byte, 4>{})
                       .ready_for_query('I')
                       .bytes());
        return each.is_logged_in = true;
    }

    database& data_;
    role role_;
    runtime::descriptor listener_{::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0)};
    ha::socket_address address_;
    std::list<connection> connections_;
    std::vector<runtime::descriptor> silent_sockets_;
    std::vector<std::string> statements_;
    std::uint32_t last_pid_ = 0;
    stray_cancel stray_cancel_ = stray_cancel::none;
    bool blocks_next_ = false;
};

}  // namespace pgtorii::core::model
